package fake

import (
	"slices"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// startCauses returns the cause of each start of the guest, oldest first.
func (c *fakeCluster) startCauses(host, guest string) (causes []plan.Cause) {
	c.t.Helper()
	events, err := api.ListEvents.Call(within(c.t), c.Client(host), api.EventsRequest{})
	must(c.t, err)
	for _, e := range events {
		if e.Kind == replicated.EventGuestAssigned && e.Guest == guest {
			causes = append(causes, e.Cause)
		}
	}
	return causes
}

// A restart that an operator requests must not count as a crash. If it did, the growing delay after each crash would
// make the last restart in this test take minutes.
func TestE2ERequestedRestartsAreNotCrashes(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	want := c.startCauses(hostA, "prot1")
	for range 8 {
		before, err := api.GetStatus.Call(within(t), c.Client(hostA), api.Nothing{})
		must(t, err)
		_, err = api.RestartGuest.Call(within(t), c.Client(hostA), api.PowerRequest{Guest: "prot1"})
		must(t, err)
		_, err = c.Wait(time.Minute, "a new instance", func(s api.Status) bool {
			return s.Host == hostA && s.Guests[0].Epoch > before.Guests[0].Epoch && s.Guests[0].LocalState == "running"
		})
		must(t, err)
		want = append(want, plan.CauseRestart)
	}
	if got := c.startCauses(hostA, "prot1"); !slices.Equal(got, want) {
		t.Errorf("causes of the starts = %q; want %q", got, want)
	}
}
