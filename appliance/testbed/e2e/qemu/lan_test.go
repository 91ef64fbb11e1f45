package qemu

import (
	"context"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// One LAN fails permanently while memory is being sent. The operator requests only one move. The host retries it
// automatically over the remaining LAN.
func TestE2EMoveIsRetriedOverTheOtherLAN(t *testing.T) {
	c := newTestCluster(t)
	before, _ := c.Observer.Last(c.settings.GocbRef)
	from := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	accepted, err := api.Move.Call(ctx, c.Client(hostA), api.MoveRequest{Guest: guest1, To: hostB})
	must(t, err)
	died := false
	must(t, api.WatchOperation.Call(ctx, c.Client(hostA), api.OperationRequest{ID: accepted.Operation},
		func(p api.Progress) {
			if p.Phase == "stream" && !died {
				died = true
				must(t, c.Bed.Stall(hostB, LANB))
			}
			if p.Outcome != "" {
				t.Logf("%s: %s (%s)", p.Move, p.Outcome, p.Reason)
			}
		}))
	_, err = c.Wait(time.Minute, "the guest to be on the other host", func(s api.Status) bool {
		return len(s.Guests) == 1 && s.Guests[0].Owner == hostB && s.Guests[0].Move == ""
	})
	must(t, err)
	t.Logf("there after %v", time.Since(from))
	if after := c.verified(hostB); after.Report.BootID != before.Report.BootID {
		t.Error("the guest was booted again")
	}
	gap, _ := c.since(from).LargestGap()
	if blackout := gap - c.settings.GoosePeriod; blackout > testBudget {
		t.Errorf("blackout = %v; the budget is %v", blackout, testBudget)
	}
}
