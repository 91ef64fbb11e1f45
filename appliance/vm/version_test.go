package vm

import (
	"errors"
	"strings"
	"testing"

	"bumpless/appliance/vm/compat"
)

func TestADaemonOfAnEarlierReleaseSaysTheVersionOfItsBinary(t *testing.T) {
	if v, err := (Capabilities{QEMUVersion: "10.0.2"}).Version("main1"); v != "10.0.2" || err != nil {
		t.Errorf("Version() = %q, %v; want 10.0.2", v, err)
	}
}

// A record of the source's counts as one of the destination's.
func TestARunningGuestComesFromAnotherPointReleaseWhereThatWasTested(t *testing.T) {
	spec := Spec{Name: "main1", Machine: "pc-q35-10.0", Accel: "kvm"}
	here := Capabilities{QEMUVersion: "10.0.13", Machines: []string{"pc-q35-10.0", "q35"}, FreeMiB: OverheadMiB}
	records := []compat.Record{{Pair: compat.Pair{From: "10.0.2", To: "10.0.13", Machine: "pc-q35-10.0", Accel: "kvm"}}}
	knows := here
	knows.Tested = records
	if err := errors.Join(here.CheckIncoming(spec, "10.0.2", records), knows.CheckIncoming(spec, "10.0.2", nil)); err != nil {
		t.Errorf("CheckIncoming() of a tested pair = %v; want nil", err)
	}
	knows.Tested = append(knows.Tested, compat.Record{Pair: compat.Pair{From: "10.0.4", To: "10.0.13", Machine: "pc-q35-10.0", Accel: "kvm"}, Failed: "it does not answer"})
	emulated, unversioned := spec, spec
	emulated.Accel, unversioned.Machine = "tcg", "q35"
	for _, c := range []struct {
		spec       Spec
		from, want string
	}{
		{spec, "10.0.3", "never tested: `bumpless qemu test --machine pc-q35-10.0 PROGRAM`"},
		{spec, "10.0.4", "has failed when it was tested (it does not answer)"},
		{emulated, "10.0.2", "never tested"},
		{unversioned, "10.0.2", "update the older host first"},
		{spec, "10.1.2", "update the older host first"},
	} {
		if err := knows.CheckIncoming(c.spec, c.from, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("CheckIncoming() of a %s with %s from %s = %v; want %q", c.spec.Machine, c.spec.Accel, c.from, err, c.want)
		}
	}
}
