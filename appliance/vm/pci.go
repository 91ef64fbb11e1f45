package vm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// PCIAddress is the address of a device as the guest sees it. A bus other than 0 is behind a PCI Express root port.
// The zero value lets QEMU choose a slot of bus 0.
type PCIAddress struct{ Bus, Slot int }

// RootPort is a PCI Express root port. The firmware numbers the buses behind the root ports consecutively from 1,
// and skips Reserve further numbers after Bus.
type RootPort struct{ Bus, Reserve int }

// RootPorts returns the fewest PCI Express root ports that give the guest the bus numbers in the addresses, sorted by
// bus. Each root port lengthens the blackout of a move, so unused bus numbers are skipped by reserving them instead of
// adding root ports.
func RootPorts(addresses []PCIAddress) (ports []RootPort) {
	for _, a := range addresses {
		if a.Bus > 0 {
			ports = append(ports, RootPort{Bus: a.Bus}, RootPort{Bus: 1})
		}
	}
	slices.SortFunc(ports, func(a, b RootPort) int { return cmp.Compare(a.Bus, b.Bus) })
	ports = slices.Compact(ports)
	for i := 1; i < len(ports); i++ {
		ports[i-1].Reserve = ports[i].Bus - ports[i-1].Bus - 1
	}
	return ports
}

// PortName returns the name that a Linux guest gives to the i-th of its ports without a fixed address
// (systemd.net-naming-scheme(7)). fixed lists the addresses of the other devices. QEMU assigns the free slots in
// command-line sequence: first the root ports, then the random number generator, then the ports.
func PortName(machine string, fixed []PCIAddress, i int) string {
	slot, format := 0, "enp0s%d"
	if IsOldPC(machine) {
		slot, format = 1, "ens%d"
	}
	for left := len(RootPorts(fixed)) + 2 + i; left > 0; {
		if slot++; !slices.Contains(fixed, PCIAddress{Slot: slot}) {
			left--
		}
	}
	return fmt.Sprintf(format, slot)
}

// IsOldPC reports whether the machine type is an i440FX rather than a q35.
func IsOldPC(machine string) bool { return strings.HasPrefix(machine, "pc-i440fx") || machine == "pc" }
