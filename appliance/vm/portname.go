package vm

import (
	"fmt"
	"strings"
)

// PortName is what Linux calls a guest's i-th port, by the port's place on the PCI bus
// (systemd.net-naming-scheme(7)). QEMU gives the places in the order of arguments(), from the first
// one behind the chipset's: the random number generator's, then the ports'.
func PortName(machine string, i int) string {
	first := 2
	if IsOldPC(machine) {
		first = 3
	}
	return NameAt(machine, 0, first+i)
}

// NameAt is what Linux calls a port at that place. An old PC has numbered slots, which name it.
func NameAt(machine string, bus, slot int) string {
	if IsOldPC(machine) && bus == 0 {
		return fmt.Sprintf("ens%d", slot)
	}
	return fmt.Sprintf("enp%ds%d", bus, slot)
}

func IsOldPC(machine string) bool { return strings.HasPrefix(machine, "pc-i440fx") || machine == "pc" }
