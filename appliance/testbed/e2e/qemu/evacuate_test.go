package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// When a disk reports damage, the host's guest moves away automatically. It returns when the disk is healthy again.
func TestE2EFailingHostIsEvacuatedAndGuestReturns(t *testing.T) {
	c := newClusterWith(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.Replace(site, "{restore: off}", "{restore_after_s: 3}", 1)
		}
	})
	_, err := c.Wait(30*time.Second, "both servers to be healthy", func(s api.Status) bool {
		ok := 0
		for _, h := range s.Hosts {
			if h.Role == "server" && h.Health == "ok" {
				ok++
			}
		}
		return ok == 2
	})
	must(t, err)
	from := time.Now()
	must(t, c.WarnOfDisk(hostA, DiskReadOnly))
	c.awaitFrame(hostB, from)
	damaged := time.Since(from)
	c.verified(hostB)
	well := time.Now()
	must(t, c.WarnOfDisk(hostA, 0))
	c.awaitFrame(hostA, well)
	t.Logf("the guest runs elsewhere %v after the disk's warning, and is back %v after its end",
		damaged.Round(time.Millisecond), time.Since(well).Round(time.Millisecond))
	c.verified(hostA)
	gap, _ := c.since(from).LargestGap()
	if blackout := gap - c.settings.GoosePeriod; blackout > testBudget {
		t.Errorf("blackout = %v; the budget is %v", blackout, testBudget)
	}
	events, err := api.ListEvents.Call(t.Context(), c.Client(hostB), api.EventsRequest{})
	must(t, err)
	moves := 0
	for _, e := range events {
		if at := time.UnixMilli(e.AtMs).Sub(from); at > 0 && at < damaged { // log where the time went
			t.Logf("%4.1f s  %s", at.Seconds(), e.Text)
		}
		if strings.Contains(e.Text, "begins: evacuate: host host-a is failing: nvme0: ") ||
			strings.Contains(e.Text, "begins: restore: host host-a has been healthy for") {
			moves++
		}
	}
	if moves != 2 {
		t.Errorf("%d moves name their reason; want 2 in %+v", moves, events)
	}
}

// awaitFrame waits for a guest frame from the given host that is later than from.
func (c *testCluster) awaitFrame(host string, from time.Time) {
	c.t.Helper()
	if _, err := c.Observer.Wait(c.settings.GocbRef, time.Minute, func(s Sighting) bool {
		return s.At.After(from) && s.Source == host
	}); err != nil {
		c.t.Fatalf("no guest frame from %s: %v%s", host, err, c.Logs())
	}
}
