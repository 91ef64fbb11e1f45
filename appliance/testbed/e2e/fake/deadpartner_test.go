package fake

import (
	"context"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	. "bumpless/appliance/testbed"
)

// When a guest's host dies, the cluster state keeps the guest assigned to that host until the host is known to be off.
func TestE2EAGuestIsNotStoppedWhileItsPartnersHostIsDead(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
		o.Guests[0].Group, o.Guests[1].Group = "bay", "bay"
	})
	_, err := c.Wait(time.Minute, "the partner to run", func(s api.Status) bool {
		return s.Host == hostB && len(s.Guests) == 2 && s.Guests[0].Owner == hostA &&
			s.Guests[1].LocalState == "running"
	})
	must(t, err)
	stop := func(ctx context.Context, to *rpc.Client) (api.Accepted, error) {
		return api.StopGuest.Call(ctx, to, api.PowerRequest{Guest: guest1, DryRun: true})
	}
	c.request("stop beside a partner that runs", stop)
	must(t, c.Bed.PowerCut(hostB))
	c.status(hostA, "a leader that lives", func(s api.Status) bool { return s.Leader != "" && s.Leader != hostB })
	if _, err := stop(within(t), c.Client(hostA)); err == nil || !strings.Contains(err.Error(), "its partner prot2") {
		t.Errorf("stop = %v; want it refused for its partner", err)
	}
}
