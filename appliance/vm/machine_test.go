package vm

import (
	"testing"
)

func TestAMachineTypeThatQEMUDoesNotHaveIsAnsweredWithTheNearest(t *testing.T) {
	a := Capabilities{QEMUVersion: "10.0.2", Machines: []string{"microvm", "q35", "pc-i440fx-9.2", "pc-i440fx-2.12", "pc-i440fx-2.6", "pc-q35-9.2", "pc-q35-10.0"}}
	for machine, want := range map[string]string{
		"pc-q35-10.0":   "",
		"pc-q35-11.0":   "QEMU 10.0.2 has no machine type pc-q35-11.0: say pc-q35-10.0 in the guest's file",
		"pc-i440fx-2.1": "QEMU 10.0.2 has no machine type pc-i440fx-2.1: say pc-i440fx-2.6 in the guest's file",
		"virt-9.2":      "QEMU 10.0.2 has no machine type virt-9.2",
	} {
		got := ""
		if err := a.LacksMachine(machine); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("LacksMachine(%s) = %q; want %q", machine, got, want)
		}
	}
}

func TestPortsAreNamedByTheirPlaceOnTheBus(t *testing.T) {
	for _, c := range []struct {
		machine string
		port    int
		want    string
	}{{"pc-q35-10.0", 0, "enp0s2"}, {"pc-q35-10.0", 2, "enp0s4"}, {"pc-i440fx-10.0", 0, "ens3"}, {"pc-i440fx-10.0", 1, "ens4"}} {
		if got := PortName(c.machine, c.port); got != c.want {
			t.Errorf("PortName(%s, %d) = %s; want %s", c.machine, c.port, got, c.want)
		}
	}
	if got := NameAt("pc-q35-10.0", 1, 0); got != "enp1s0" {
		t.Errorf("behind libvirt's first root port: %s; want enp1s0", got)
	}
}
