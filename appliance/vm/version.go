package vm

import (
	"fmt"
	"slices"

	"bumpless/appliance/vm/compat"
)

// Version of the QEMU that a guest of this host runs under. A daemon of an earlier
// release says that of its binary only.
func (a Capabilities) Version(guest string) (string, error) {
	if a.Runs == nil {
		return a.QEMUVersion, nil
	}
	if v := a.Runs[guest]; v != "" {
		return v, nil
	}
	return "", fmt.Errorf("QEMU of guest %s does not say its version: is the guest there, and does its monitor answer? see `bumpless guests`", guest)
}

// checkVersion says why a running guest cannot come here from another version of QEMU, or nil: a
// move to another point release is one that was tested.
func (a Capabilities) checkVersion(s Spec, from string, tested []compat.Record) error {
	differ := fmt.Sprintf("guest %s runs under QEMU %s, here is %s", s.Name, from, a.QEMUVersion)
	if !compat.Comparable(from, a.QEMUVersion) || !compat.Versioned(s.Machine) {
		return fmt.Errorf("%s: update the older host first, or start the guest anew where its host was updated under it", differ)
	}
	p := compat.Pair{From: from, To: a.QEMUVersion, Machine: s.Machine, Accel: s.Accel}
	test, tried := compat.Newest(slices.Concat(a.Tested, tested), p)
	switch {
	case !tried:
		return fmt.Errorf("%s, and this move was never tested: `%s` on one of the two hosts tries it with the other one's QEMU, and allows it if all goes well", differ, compat.Command(s.Machine))
	case test.Failed != "":
		return fmt.Errorf("%s, and this move has failed when it was tested (%s): install the same version on both hosts", differ, test.Failed)
	}
	return nil
}
