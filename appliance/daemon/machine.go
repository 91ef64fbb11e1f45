package daemon

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/host/atomicfile"
	"bumpless/ha/replicated"
)

// machine tells this machine from another one with the same host's disk and
// certificate, see replicated.AdmitBoot.
type machine struct {
	boot string // made anew after each power-on
}

// hardware lists the permanent addresses of the machine's network ports. It is asked again
// for each request: after a power cut the daemon may begin before a port's driver does.
func (machine) hardware() []string { return networkPorts("/sys/class/net") }

// bootBytes of a boot's random id.
const bootBytes = 8

// thisMachine reads the boot's id, or makes it: the run directory does not outlive the
// machine's power, and a daemon that is restarted finds it again.
func thisMachine(runDir string) (machine, error) {
	path := filepath.Join(runDir, "boot-id")
	b, err := os.ReadFile(path)
	if id := string(b); err == nil && len(id) == 2*bootBytes {
		return machine{id}, nil
	}
	raw := make([]byte, bootBytes)
	rand.Read(raw) // never fails, by its contract
	id := hex.EncodeToString(raw)
	if err := atomicfile.Write(path, []byte(id), 0o600); err != nil {
		return machine{}, fmt.Errorf("note this boot's id: %w", err)
	}
	return machine{id}, nil
}

// networkPorts lists the addresses of physical ports, as their makers gave them.
func networkPorts(sysfs string) (addresses []string) {
	ports, err := net.Interfaces()
	if err != nil {
		return nil // as on a machine without ports: its boots are told apart by time
	}
	for _, p := range ports {
		dir := filepath.Join(sysfs, p.Name)
		if _, err := os.Stat(filepath.Join(dir, "device")); err != nil || len(p.HardwareAddr) == 0 {
			continue
		}
		if a := permanentAddress(dir, p.HardwareAddr.String()); a != "" {
			addresses = append(addresses, a)
		}
	}
	slices.Sort(addresses)
	return addresses[:min(len(addresses), replicated.MaxHardware)]
}

// permanentAddress of the port that sysfs describes in dir, "" when somebody has set
// another one. A bond does so, and keeps the permanent one.
func permanentAddress(dir, present string) string {
	read := func(file string) string {
		b, _ := os.ReadFile(filepath.Join(dir, file)) // what is missing says nothing
		return strings.TrimSpace(string(b))
	}
	if bonded := read("bonding_slave/perm_hwaddr"); bonded != "" {
		return bonded
	}
	const permanent = "0" // NET_ADDR_PERM of linux/netdevice.h
	if read("addr_assign_type") != permanent {
		return ""
	}
	return present
}
