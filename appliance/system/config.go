package system

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"bumpless/appliance/config"
	"bumpless/appliance/host/atomicfile"
)

// configFile is the path of the machine file, in which the setup console stores this host's name and network ports.
const configFile = configDir + "/machine.json"

// configVersion is the format version of the machine file.
const configVersion = 1

// machineConfig holds the settings that are local to this machine. All other settings are in the site's configuration.
type machineConfig struct {
	Version    int    `json:"version"`
	Name       string `json:"name"`
	LanA       port   `json:"lan_a"`
	LanB       port   `json:"lan_b"`
	Bus        bus    `json:"bus"`
	Management port   `json:"management,omitzero"`
	// Softdog loads the kernel's software watchdog before the daemon starts.
	Softdog bool `json:"softdog,omitempty"`
}

// port is a network port. It is identified by its MAC address, so it keeps its role when another card is added.
type port struct {
	MAC     string `json:"mac"`
	Address string `json:"address,omitempty"` // in CIDR notation, such as 10.1.0.1/24
}

// bus describes the bridge to the station bus. It has one port, or two redundant ports for PRP (IEC 62439-3).
type bus struct {
	port
	Bridge string `json:"bridge"`
	MACB   string `json:"mac_b,omitempty"` // the second PRP port; empty without PRP
}

// maxConfig is the maximum size of the machine file in bytes.
const maxConfig = 64 << 10

func readConfig(path string) (c machineConfig, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return c, err
	}
	return parseConfig(b)
}

func parseConfig(b []byte) (c machineConfig, err error) {
	if len(b) > maxConfig {
		return c, fmt.Errorf("machine file: the file has %d bytes, but at most %d are allowed", len(b), maxConfig)
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&c); err != nil {
		return c, fmt.Errorf("machine file: %w", err)
	}
	return c, c.check()
}

// check returns an error that names the first invalid field.
func (c machineConfig) check() error {
	if c.Version != configVersion {
		return fmt.Errorf("machine file: format version %d, this release reads %d", c.Version, configVersion)
	}
	if err := config.HostName(c.Name); err != nil {
		return fmt.Errorf("machine file: name: %w", err)
	}
	if c.LanA.MAC == "" {
		return errors.New("machine file: lan_a: no port is set")
	}
	for _, p := range []struct {
		field string
		port  port
	}{
		{"lan_a", c.LanA}, {"lan_b", c.LanB}, {"bus", c.Bus.port}, {"bus: second port", port{MAC: c.Bus.MACB}},
		{"management", c.Management},
	} {
		if err := p.port.check(); err != nil {
			return fmt.Errorf("machine file: %s: %w", p.field, err)
		}
	}
	if c.Bus.Bridge != "" {
		if err := config.InterfaceName(c.Bus.Bridge); err != nil {
			return fmt.Errorf("machine file: bus: bridge %w", err)
		}
	}
	return nil
}

func (p port) check() error {
	if p.MAC == "" {
		return nil
	}
	if _, err := net.ParseMAC(p.MAC); err != nil {
		return err
	}
	if p.Address == "" {
		return nil
	}
	if _, err := netip.ParsePrefix(p.Address); err != nil {
		return fmt.Errorf("address %.60q: want ADDRESS/LENGTH, such as 10.1.0.1/24", p.Address)
	}
	return nil
}

// writeConfig replaces the machine file atomically.
func writeConfig(path string, c machineConfig) error {
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(b, '\n'), 0o600)
}
