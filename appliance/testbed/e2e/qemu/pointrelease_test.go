package qemu

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/otherqemu"
)

// The two servers have different point releases of QEMU.
func TestE2EMoveBetweenQEMUReleases(t *testing.T) {
	other := guestFile(t, otherqemu.Name)
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.QEMU = filepath.Join(DiskDir, "qemu")
		o.BeforeStart = func(c *Cluster, host string) error {
			program := map[bool]string{true: other, false: "qemu-system-x86_64"}[host == hostB]
			return os.WriteFile(filepath.Join(c.Bed.Host(host).Dir, "qemu"),
				[]byte("#!/bin/sh\nexec "+program+` "$@"`+"\n"), 0o755)
		}
	})
	for _, host := range []string{hostB, hostA} {
		from := time.Now()
		if last := c.move(host); last.Outcome != "moved" {
			t.Fatalf("the move to %s ended %q (%s); want moved", host, last.Outcome, last.Reason)
		}
		c.verified(host)
		gap, _ := c.since(from).LargestGap()
		t.Logf("largest gap on the way to %s: %v", host, gap)
		if blackout := gap - c.settings.GoosePeriod; blackout > testBudget {
			t.Errorf("blackout = %v; the budget is %v", blackout, testBudget)
		}
	}
}
