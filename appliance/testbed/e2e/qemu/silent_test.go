package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// Many guests send nothing on the station bus, such as an engineering station at night.
//
// This guest is silent, but keeps writing to its memory. An idle guest would make the test flaky: QEMU's emulator can
// lose the writes of a guest that changes only a few pages, and the digest then rolls the move back. See
// docs/explanation/measurements.md.
func TestE2EASilentGuestMovesWithoutAnAlarm(t *testing.T) {
	c := newTestCluster(t, func(o *testbed.ClusterOptions) {
		// Disable IPv6 in the guest. Its kernel would otherwise send router solicitations, and the guest must be
		// silent.
		o.EditSite = func(site string) string {
			return strings.Replace(site, testbed.BootLine, testbed.BootLine+" ipv6.disable=1", 1)
		}
	})
	publishAs(t, c.Cluster, "52:54:00:00:01:01", protection.Silent)
	waitFor(t, "the guest to be silent", func() bool {
		last, _ := c.Observer.Last(c.settings.GocbRef)
		return time.Since(last.At) > 2*time.Second
	})
	out, err := c.bumpless(hostA, "guest", "move", guest1, hostB)
	if err != nil || !strings.Contains(out, "silent on the station bus, as before the move") {
		t.Errorf("bumpless guest move %s %s = %s, %v; want the guest reported as silent as before", guest1, hostB,
			out, err)
	}
}
