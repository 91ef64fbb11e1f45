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

	"bumpless/appliance/api"
	"bumpless/appliance/host/atomicfile"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// machine identifies this physical machine and boot, to detect a clone with the same disk and certificate.
// See replicated.AdmitBoot.
type machine struct {
	boot string // random ID that changes with every boot
}

// hardware returns the permanent MAC addresses of the machine's network ports. They are not cached, because after a
// power cut the daemon may start before a port's driver has loaded.
func (machine) hardware() []string { return networkPorts("/sys/class/net") }

// identity returns what identifies this machine to other hosts and to its BMC. root is the directory that holds sys,
// or "" for /.
func (m machine) identity(root string) api.MachineIdentity {
	read := func(file string) string {
		b, _ := os.ReadFile(filepath.Join("/", root, "sys/class/dmi/id", file)) // not every machine has SMBIOS tables
		return strings.TrimSpace(string(b))
	}
	return api.MachineIdentity{
		Machine: agent.Machine{Boot: m.boot, Hardware: m.hardware()},
		UUID:    read("product_uuid"),
		Serial:  read("product_serial"),
	}
}

// bootBytes is the length of the random boot ID.
const bootBytes = 8

// thisMachine reads or creates the boot ID. The ID is stored in the run directory, so it survives a restart of the
// daemon but not a reboot.
func thisMachine(runDir string) (machine, error) {
	path := filepath.Join(runDir, "boot-id")
	b, err := os.ReadFile(path)
	if id := string(b); err == nil && len(id) == 2*bootBytes {
		return machine{id}, nil
	}
	raw := make([]byte, bootBytes)
	rand.Read(raw) // documented never to fail
	id := hex.EncodeToString(raw)
	if err := atomicfile.Write(path, []byte(id), 0o600); err != nil {
		return machine{}, fmt.Errorf("save the boot ID: %w", err)
	}
	return machine{id}, nil
}

// networkPorts returns the factory-assigned MAC addresses of the physical network ports.
func networkPorts(sysfs string) (addresses []string) {
	ports, err := net.Interfaces()
	if err != nil {
		return nil // without MAC addresses, only timing distinguishes a reboot from a cloned machine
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

// permanentAddress returns the permanent MAC address of the port with the sysfs directory dir, or "" if the address
// was overridden. A bond also overrides the address, but still exposes the permanent one.
func permanentAddress(dir, present string) string {
	read := func(file string) string {
		b, _ := os.ReadFile(filepath.Join(dir, file)) // a missing attribute reads as ""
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
