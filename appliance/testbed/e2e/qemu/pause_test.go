package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// A paused guest stays paused when its daemon restarts and when its host is drained. Once unpaused, it moves away
// with its memory intact, and does not receive the frames that it missed.
func TestE2EAPausedGuestIsSilentUntilItIsUnpaused(t *testing.T) {
	c := newTestCluster(t)
	before := c.verified(hostA)
	c.mustRun(hostA, "pause", guest1, "--yes")
	paused := time.Now().Add(100 * time.Millisecond) // allow for a last frame in transit
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.StartDaemon(hostA))
	s, err := c.Wait(time.Minute, "the new daemon to find the guest", func(s api.Status) bool {
		return s.Host == hostA && s.LeaseLeftS > 0 && len(s.Guests) == 1 && s.Guests[0].LocalState == "paused" &&
			s.Guests[0].Paused
	})
	must(t, err)
	if warnings := strings.Join(AlarmTexts(s), "\n"); !strings.Contains(warnings,
		"guest prot1 was paused by root@host-a") {
		t.Errorf("status warns of %q; want who paused the guest", warnings)
	}
	_, err = api.Drain.Call(within(t), c.Client(hostA), api.HostRequest{Host: hostA, Reason: "test"})
	must(t, err)
	time.Sleep(2 * time.Second) // the leader would start a move within half a second
	last, _ := c.Observer.Last(c.settings.GocbRef)
	if last.At.After(paused) {
		t.Errorf("the guest sent a frame %v after it was paused", last.At.Sub(paused))
	}
	must(t, IP("link set", MergingUnitPort, "down")) // no new samples
	c.mustRun(WitnessHost, "unpause", guest1)
	after := c.verified(hostB)
	// Allow a few samples, because some had reached the guest's memory before it was paused.
	if old := after.Report.SVReceived - last.Report.SVReceived; old > uint64(c.settings.SvRatePerS)/2 {
		t.Errorf("the guest received %d samples that were sent during its pause", old)
	}
	if after.Report.BootID != before.Report.BootID {
		t.Error("the guest was booted again")
	}
}
