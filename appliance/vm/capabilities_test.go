package vm

import (
	"bumpless/appliance/config"
	"strings"
	"testing"
)

func TestCheckIncoming(t *testing.T) {
	spec := Spec{
		Guest:         config.Guest{Name: "main1", MemoryMiB: 1024, Machine: "pc-q35-10.0"},
		DeltaCacheMiB: 256,
	}
	here := Capabilities{QEMUVersion: "10.0.2", Machines: []string{"pc-q35-10.0"}, FreeMiB: 1024 + 31 + OverheadMiB}
	for _, c := range []struct {
		what   string
		change func(*Capabilities)
		from   string
		want   string // "" if the guest is admitted
	}{
		{"all is well", func(*Capabilities) {}, "10.0.2", ""},
		{"a first start", func(*Capabilities) {}, "", ""},
		{"another QEMU at the source", func(*Capabilities) {}, "10.1.3", ""},
		{"no such machine type", func(a *Capabilities) { a.Machines = []string{"none"} }, "10.0.2",
			"no machine type pc-q35-10.0"},
		{"too little memory", func(a *Capabilities) { a.FreeMiB-- }, "10.0.2", "stop or move another guest"},
		{"free memory is reserved", func(a *Capabilities) { a.FreeMiB += 500; a.PromisedMiB = 501 }, "10.0.2",
			"501 MiB are reserved for other guests"},
	} {
		a := here
		c.change(&a)
		err := a.CheckIncoming(spec, c.from)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: CheckIncoming() = %v; want %q", c.what, err, c.want)
		}
	}
}

func TestCacheFitsFreeMemory(t *testing.T) {
	spec := Spec{Guest: config.Guest{Name: "main1", MemoryMiB: 10_000}, DeltaCacheMiB: 5000} // its tables take 300 MiB
	for _, c := range []struct {
		free, promised, guests int
		standby                bool
		want                   int
	}{
		{100_000, 0, 4, false, 5000},
		{100_000, 0, 4, true, 64},
		{8300, 0, 4, false, 1000},
		{8300, 4000, 4, false, 500},
		{380, 0, 4, true, 10},
		{100, 0, 4, false, 0},
	} {
		a := Capabilities{FreeMiB: c.free, PromisedMiB: c.promised}
		if got := a.CacheMiB(spec, c.guests, c.standby); got != c.want {
			t.Errorf("%+v: CacheMiB() = %d", c, got)
		}
	}
}

func TestAGuestsVersionIsNotTakenFromTheBinary(t *testing.T) {
	if v, err := (Capabilities{QEMUVersion: "10.0.2"}).Version("main1"); err == nil {
		t.Errorf("Version() of a guest that has not reported one = %q; want an error", v)
	}
}

func TestUnversionedMachineNeedsTheSameQEMU(t *testing.T) {
	here := Capabilities{QEMUVersion: "10.0.13", Machines: []string{"q35"}, FreeMiB: OverheadMiB}
	for from, allowed := range map[string]bool{"": true, "10.0.13": true, "10.0.2": false} {
		if err := here.CheckIncoming(Spec{Guest: config.Guest{Machine: "q35"}}, from); (err == nil) != allowed {
			t.Errorf("CheckIncoming() from %q = %v; want allowed = %v", from, err, allowed)
		}
	}
}

func TestLacksMachineSuggestsNearest(t *testing.T) {
	a := Capabilities{
		QEMUVersion: "10.0.2",
		Machines: []string{"microvm", "q35", "pc-i440fx-9.2", "pc-i440fx-2.12", "pc-i440fx-2.6", "pc-q35-9.2",
			"pc-q35-10.0"},
	}
	for machine, want := range map[string]string{
		"pc-q35-10.0": "",
		"pc-q35-11.0": "QEMU 10.0.2 has no machine type pc-q35-11.0: " +
			"set machine to pc-q35-10.0 in the guest's definition",
		"pc-i440fx-2.1": "QEMU 10.0.2 has no machine type pc-i440fx-2.1: " +
			"set machine to pc-i440fx-2.6 in the guest's definition",
		"virt-9.2": "QEMU 10.0.2 has no machine type virt-9.2",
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

func TestPortNameFollowsPCISlot(t *testing.T) {
	for _, c := range []struct {
		machine string
		port    int
		want    string
	}{{"pc-q35-10.0", 0, "enp0s2"}, {"pc-q35-10.0", 2, "enp0s4"}, {"pc-i440fx-10.0", 0, "ens3"},
		{"pc-i440fx-10.0", 1, "ens4"}} {
		if got := PortName(c.machine, nil, c.port); got != c.want {
			t.Errorf("PortName(%s, %d) = %s; want %s", c.machine, c.port, got, c.want)
		}
	}
	fixed := []PCIAddress{{Slot: 2}, {Bus: 4}} // the root ports of buses 1 and 4 take slots 1 and 3
	if got := PortName("pc-q35-10.0", fixed, 0); got != "enp0s5" {
		t.Errorf("PortName() next to %v = %s; want enp0s5", fixed, got)
	}
}
