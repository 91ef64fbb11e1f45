//go:build knownbugs

// Run: go test -tags knownbugs -run '^TestE2EAddedGuest' ./appliance/testbed
// A guest from `bumpless guest add` must be supervised like a guest from the site file.

package fake

import (
	"context"
	"errors"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	. "bumpless/appliance/testbed"
)

// awaitRecord returns the first signed record of that kind on a host.
func (c *fakeCluster) awaitRecord(host string, kind audit.Kind, timeout time.Duration) (audit.Record, bool) {
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(time.Second) {
		list, _ := api.ListRecords.Call(within(c.t), c.Client(host), api.RecordsRequest{})
		for _, e := range list {
			if r, err := e.Record(); err == nil && r.Kind == kind {
				return r, true
			}
		}
	}
	return audit.Record{}, false
}

func TestE2EAddedGuestMayDeclareStreamsAndAHeartbeat(t *testing.T) {
	c := newFakeCluster(t)
	c.heardFrom(hostA, 1)
	for _, extra := range []string{"streams:\n  - goose: " + FakeRef(2) + "\n", "heartbeat_ms: 100\n"} {
		var err error
		for range 40 {
			_, err = api.AddGuest.Call(context.Background(), c.Client(hostA), api.GuestRequest{Definition: definitionOf(2) + extra, File: "prot2.yaml", DryRun: true})
			if r := (*api.Refusal)(nil); !errors.As(err, &r) || r.Code != "update-required" {
				break
			}
			time.Sleep(500 * time.Millisecond)
		}
		if err != nil {
			t.Errorf("guest add with %q: %v; want it accepted", extra, err)
		}
	}
}

func TestE2EAddedGuestsFailoverIsRecordedAsRestored(t *testing.T) {
	c := newFakeCluster(t)
	c.heardFrom(hostA, 1)
	c.addGuest(api.GuestRequest{Definition: definitionOf(2) + "preferred_host: host-b\n", File: "prot2.yaml"})
	c.heardFrom(hostB, 2)
	time.Sleep(2 * time.Second)
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostB))
	t.Logf("prot2 sends GOOSE from host-a %v after the power cut", c.heardFrom(hostA, 2).At.Sub(cut))
	r, found := c.awaitRecord(hostA, audit.Failover, 6*time.Minute)
	if !found || r.Outcome != "restored" {
		t.Errorf("after %v: record found %v, outcome %q (%s); want restored", time.Since(cut), found, r.Outcome, r.OutcomeReason)
	}
	c.heardFrom(hostA, 2) // it still runs
}
