package vm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// LacksMachine says that this QEMU does not have a machine type, and the nearest that it has; nil
// when it has it. Releases of QEMU drop those that are older than some six years.
func (a Capabilities) LacksMachine(machine string) error {
	if slices.Contains(a.Machines, machine) {
		return nil
	}
	text := fmt.Sprintf("QEMU %s has no machine type %s", a.QEMUVersion, machine)
	family, wanted := machineVersion(machine)
	best, distance := "", 0
	for _, m := range a.Machines {
		f, version := machineVersion(m)
		if d := max(version-wanted, wanted-version); f == family && version > 0 && (best == "" || d < distance) {
			best, distance = m, d
		}
	}
	if best == "" {
		return fmt.Errorf("%s", text)
	}
	return fmt.Errorf("%s: say %s in the guest's file", text, best)
}

// machineVersion of pc-q35-10.1 is pc-q35 and 10001; 0 for a type without one.
func machineVersion(machine string) (family string, version int) {
	at := strings.LastIndexByte(machine, '-')
	major, minor, dotted := strings.Cut(machine[at+1:], ".")
	a, err := strconv.Atoi(major)
	b, err2 := strconv.Atoi(minor)
	if at < 0 || !dotted || err != nil || err2 != nil {
		return machine, 0
	}
	return machine[:at], a*1000 + b
}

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
