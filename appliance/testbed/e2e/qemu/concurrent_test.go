package qemu

import (
	"encoding/json"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
	"bumpless/migrate/migratorapi"
)

// Two unrelated guests leave one host at once over slow LANs. Both copy at a fair rate, and each moves at the first
// attempt, although the other's copy would fill the LANs during its stop.
func TestE2ETwoGuestsLeaveAtOnce(t *testing.T) {
	const linkBytesPerS = 50e6 / 8 // of each of the two LANs
	names := []string{guest1, guest2}
	c := launchCluster(t, testBudget, DefaultTiming(), func(o *ClusterOptions) {
		o.LinkBitsPerS, o.NoSampledValues, o.Guests = 8*linkBytesPerS, true, nil
		for i, name := range names {
			s := lightened(protection.Defaults())
			s.GocbRef, s.GooseDst[5] = FakeRef(i+1), byte(i+1)
			o.Guests = append(o.Guests, GuestOptions{Name: name, MemoryMiB: 160, Preferred: hostA, Settings: s,
				BudgetMs: int(testBudget.Milliseconds())})
		}
	})
	_, err := c.Wait(2*time.Minute, "both guests to publish", func(api.Status) bool {
		seen := func(n int) bool { return len(c.Observer.Between(FakeRef(n), time.Time{}, time.Now())) > 0 }
		return seen(1) && seen(2)
	})
	must(t, err)

	var moving sync.WaitGroup
	for _, name := range names {
		a, err := api.Move.Call(within(t), c.Client(hostA), api.MoveRequest{Guest: name, To: hostB})
		must(t, err)
		moving.Go(func() {
			var last api.Progress
			var result migratorapi.Result
			shared := false
			err := api.WatchOperation.Call(t.Context(), c.Client(hostA), api.OperationRequest{ID: a.Operation},
				func(p api.Progress) {
					if last = p; len(p.Result) > 0 && json.Unmarshal(p.Result, &result) != nil {
						t.Errorf("guest %s: unreadable result %s", name, p.Result)
					}
					if p.Pass != nil { // half of both LANs is one LAN's rate
						shared = shared || p.Pass.LinkBytesPerS > 0.6*linkBytesPerS && p.Pass.LinkBytesPerS < linkBytesPerS
					}
				})
			t.Logf("guest %s: %+v", name, result)
			if err != nil || last.Outcome != string(migratorapi.Moved) {
				t.Errorf("guest %s: %s: %s, %v; want moved", name, last.Outcome, last.Reason, err)
			}
			if !shared {
				t.Errorf("guest %s: no pass reckoned with half of the LANs", name)
			}
		})
	}
	moving.Wait()
}
