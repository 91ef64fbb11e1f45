package fence

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/mdlayher/ethtool"
)

// A server without a fence device can be switched on by Wake-on-LAN. While the server is off, its network port listens
// for a frame with 6 bytes of 0xff followed by the port's MAC address 16 times (AMD, "Magic Packet Technology",
// publication 20213). There is no reply. Wake-on-LAN can neither report the power state nor switch a server off.

// MagicEtherType is the EtherType of Wake-on-LAN frames. Ports accept the magic packet with any EtherType.
const MagicEtherType = 0x0842

// MagicPacket returns the Wake-on-LAN payload for the port with the given MAC address.
func MagicPacket(port net.HardwareAddr) []byte {
	return append(bytes.Repeat([]byte{0xff}, 6), bytes.Repeat(port, 16)...)
}

// WakePort is the Wake-on-LAN setting of a local network port. Armed is true if a magic packet wakes the machine.
// Known is false if the driver does not report the setting.
type WakePort struct {
	Name         string
	Known, Armed bool
}

// FindWakePort returns the setting of the port with the given MAC address, or os.ErrNotExist if there is no such port.
func FindWakePort(address net.HardwareAddr) (p WakePort, err error) {
	if p.Name, err = portWith(address); err != nil {
		return p, err
	}
	tool, err := ethtool.New()
	if err != nil {
		return p, fmt.Errorf("read the Wake-on-LAN setting of port %s: %w", p.Name, err)
	}
	defer tool.Close()
	wakes, err := tool.WakeOnLAN(ethtool.Interface{Name: p.Name})
	switch {
	case errors.Is(err, os.ErrNotExist): // the port has no such setting, for example because it is virtual
		return p, nil
	case err != nil:
		return p, fmt.Errorf("read the Wake-on-LAN setting of port %s: %w", p.Name, err)
	}
	p.Known, p.Armed = true, wakes.Modes&ethtool.Magic != 0
	return p, nil
}

// ArmWakePort enables Wake-on-LAN on the port, like `ethtool -s PORT wol g`. Many drivers reset this setting at boot.
// An error means that the machine could not be woken. ArmWakePort returns nil if the driver does not report the
// setting.
func ArmWakePort(address net.HardwareAddr) error {
	p, err := FindWakePort(address)
	if err != nil || !p.Known || p.Armed {
		return err
	}
	tool, err := ethtool.New()
	if err != nil {
		return fmt.Errorf("enable Wake-on-LAN on port %s: %w", p.Name, err)
	}
	defer tool.Close()
	setting := ethtool.WakeOnLAN{Interface: ethtool.Interface{Name: p.Name}, Modes: ethtool.Magic}
	if err := tool.SetWakeOnLAN(setting); err != nil {
		return fmt.Errorf("enable Wake-on-LAN on port %s: %w", p.Name, err)
	}
	return nil
}

// portWith returns the name of the interface with the given MAC address. It prefers a physical port, because a
// bridge, a VLAN or a PRP interface inherits the address of a port below it.
func portWith(address net.HardwareAddr) (string, error) {
	all, err := net.Interfaces()
	if err != nil {
		return "", fmt.Errorf("read the network ports: %w", err)
	}
	found := ""
	for _, i := range all {
		if !bytes.Equal(i.HardwareAddr, address) {
			continue
		}
		if _, err := os.Stat(filepath.Join("/sys/class/net", i.Name, "device")); err == nil {
			return i.Name, nil
		}
		if found == "" {
			found = i.Name
		}
	}
	if found == "" {
		return "", fmt.Errorf("%w: no port of this machine has the address %s", os.ErrNotExist, address)
	}
	return found, nil
}
