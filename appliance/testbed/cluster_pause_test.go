package testbed

import (
	"context"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
)

// A paused guest stays silent when its daemon is restarted, and when its host is drained. Once it may
// run on, it leaves that host with the memory that it had, and without the frames that it has missed.
func TestE2EAPausedGuestIsSilentUntilItIsUnpaused(t *testing.T) {
	c := newTestCluster(t)
	before := c.verified(hostA)
	c.typed(hostA, "pause", guest1, "--yes")
	paused := time.Now().Add(100 * time.Millisecond) // its last frame is on its way
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.StartDaemon(hostA))
	s, err := c.Wait(time.Minute, "the new daemon to find the guest", func(s api.Status) bool {
		return s.Host == hostA && s.LeaseLeftS > 0 && len(s.Guests) == 1 && s.Guests[0].LocalState == "paused" && s.Guests[0].Paused
	})
	must(t, err)
	if warnings := strings.Join(s.Warnings, "\n"); !strings.Contains(warnings, "guest prot1 was paused by root@host-a") {
		t.Errorf("status warns of %q; want who paused the guest", warnings)
	}
	_, err = c.Client(hostA).Drain(within(t), api.Caller{}, api.HostRequest{Host: hostA, Reason: "test"})
	must(t, err)
	time.Sleep(2 * time.Second) // a leader begins a move within a tick of half a second
	last, _ := c.Observer.Last(c.settings.GocbRef)
	if last.At.After(paused) {
		t.Errorf("the guest was heard %v after it was paused", last.At.Sub(paused))
	}
	must(t, ip("link set", muInside, "down")) // no new samples
	c.typed(WitnessHost, "unpause", guest1)
	after := c.verified(hostB)
	if old := after.Report.SVReceived - last.Report.SVReceived; old > uint64(c.settings.SvRatePerS)/2 { // some were in its memory already
		t.Errorf("the guest got %d samples of the time of its pause", old)
	}
	if after.Report.BootID != before.Report.BootID {
		t.Error("the guest was booted again")
	}
}

// The log keeps a partner on its dead host until that is proved to be off.
func TestE2EAGuestIsNotPausedWhileItsPartnersHostIsDead(t *testing.T) {
	c := newStandinCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{StandinGuest(1, hostA), StandinGuest(2, hostB)}
		o.Guests[0].Group, o.Guests[1].Group = "bay", "bay"
	})
	_, err := c.Wait(time.Minute, "the partner to run", func(s api.Status) bool {
		return s.Host == hostB && len(s.Guests) == 2 && s.Guests[0].Owner == hostA && s.Guests[1].LocalState == "running"
	})
	must(t, err)
	pause := func(ctx context.Context, to *rpc.Client) (api.Accepted, error) {
		return to.PowerGuest(ctx, api.Caller{}, api.PowerRequest{Guest: guest1, To: api.Pause, DryRun: true})
	}
	c.order("pause beside a partner that runs", pause)
	must(t, c.Bed.PowerCut(hostB))
	c.status(hostA, "a leader that lives", func(s api.Status) bool { return s.Leader != "" && s.Leader != hostB })
	if _, err := pause(within(t), c.Client(hostA)); err == nil || !strings.Contains(err.Error(), "its partner prot2") {
		t.Errorf("pause = %v; want it refused for its partner", err)
	}
}
