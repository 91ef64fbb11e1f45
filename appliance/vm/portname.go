package vm

import (
	"fmt"
	"strings"
)

// PortName returns the name that a Linux guest gives to its i-th port, which depends on the port's PCI slot
// (systemd.net-naming-scheme(7)). QEMU assigns the slots after the chipset's in command-line sequence: first the
// random number generator, then the ports.
func PortName(machine string, i int) string {
	first := 2
	if IsOldPC(machine) {
		first = 3
	}
	return NameAt(machine, 0, first+i)
}

// NameAt returns the name that Linux gives to a port at the given PCI bus and slot. On an i440FX machine, the name
// comes from the slot number alone.
func NameAt(machine string, bus, slot int) string {
	if IsOldPC(machine) && bus == 0 {
		return fmt.Sprintf("ens%d", slot)
	}
	return fmt.Sprintf("enp%ds%d", bus, slot)
}

// IsOldPC reports whether the machine type is an i440FX rather than a q35.
func IsOldPC(machine string) bool { return strings.HasPrefix(machine, "pc-i440fx") || machine == "pc" }
