package vm

import (
	"strings"
	"testing"
)

func TestAGuestIsAdmittedOnlyWhereItFits(t *testing.T) {
	spec := Spec{Name: "main1", MemoryMiB: 1024, Machine: "pc-q35-10.0", DeltaCacheMiB: 256}
	here := Capabilities{QEMUVersion: "10.0.2", Machines: []string{"pc-q35-10.0"}, FreeMiB: 1024 + 256 + OverheadMiB}
	for _, c := range []struct {
		what   string
		change func(*Capabilities)
		from   string
		want   string // "": admitted
	}{
		{"all is well", func(*Capabilities) {}, "10.0.2", ""},
		{"a first start", func(*Capabilities) {}, "", ""},
		{"another QEMU at the source", func(*Capabilities) {}, "10.1.3", "update the older host first"},
		{"no such machine type", func(a *Capabilities) { a.Machines = []string{"none"} }, "10.0.2", "no machine type pc-q35-10.0"},
		{"too little memory", func(a *Capabilities) { a.FreeMiB-- }, "10.0.2", "stop or move another guest"},
		{"enough is free, and promised", func(a *Capabilities) { a.FreeMiB += 500; a.PromisedMiB = 501 }, "10.0.2", "may still take 501 MiB"},
	} {
		a := here
		c.change(&a)
		err := a.CheckIncoming(spec, c.from, nil)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: CheckIncoming() = %v; want %q", c.what, err, c.want)
		}
	}
}

func TestAGuestLeavesOnlyAHostThatHasMemoryForItsGateway(t *testing.T) {
	spec := Spec{Name: "main1", MemoryMiB: 1024, DeltaCacheMiB: 256}
	if err := (Capabilities{FreeMiB: 256, PromisedMiB: 100}).CheckOutgoing(spec); err != nil {
		t.Errorf("CheckOutgoing() with 256 MiB free = %v; want nil", err)
	}
	if err := (Capabilities{FreeMiB: 255}).CheckOutgoing(spec); err == nil || !strings.Contains(err.Error(), "needs 256 MiB") {
		t.Errorf("CheckOutgoing() with 255 MiB free = %v; want a refusal that says what is needed", err)
	}
}
