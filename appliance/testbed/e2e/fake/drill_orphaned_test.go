package fake

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// Two users request drills on two hosts, and only one drill runs at a time. The host that runs a power drill dies just
// after switching another host off, which leaves the site without a leader. That other host must still be switched on
// again, and the drill must get a record.
func TestE2ELongDrillSurvivesLossOfItsRunner(t *testing.T) {
	c := fencedCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string { // the guests must keep running on an isolated host
			return strings.ReplaceAll(site, "    budget_ms:", "    failover: fenced\n    budget_ms:")
		}
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
		o.Guests[0].Group, o.Guests[1].Group = "main", "main"
	})
	c.awaitFrame(hostB, 2)
	from := time.Now()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 2)
	begin := func(host string, r api.DrillRequest) {
		go func() {
			ended <- r.Endpoint().Call(ctx, c.Client(host), r, func(l api.Progress) {
				t.Logf("%5.1f s  %s: %s", time.Since(from).Seconds(), host, l.Text)
			})
		}()
	}
	drillRuns := func(s api.Status) bool {
		return slices.ContainsFunc(s.Notes, func(n string) bool { return strings.HasPrefix(n, "drill ") })
	}
	// The link drill goes first. A power drill could switch off the leader before the other request has its answer.
	begin(hostB, api.DrillRequest{Kind: "link", Target: hostB})
	c.status(WitnessHost, "the link drill to start", drillRuns)
	begin(WitnessHost, api.DrillRequest{Kind: "power", Target: hostA})
	var refused *api.Refusal
	if err := <-ended; !errors.As(err, &refused) || refused.Code != "busy" {
		t.Fatalf("the answer to a second drill is %v; want a refusal with the code busy", err)
	}
	must(t, <-ended)
	c.status(WitnessHost, "full redundancy", func(s api.Status) bool { return !drillRuns(s) && s.Redundancy.Redundant })
	begin(WitnessHost, api.DrillRequest{Kind: "power", Target: hostA})
	e2e.WaitFor(t, "host-a to be switched off", func() bool { return !c.Bed.Host(hostA).On() })
	must(t, c.Bed.PowerCut(WitnessHost))
	lost := time.Now()
	t.Logf("%5.1f s  the drill's runner has no power; host-a is on: %v",
		time.Since(from).Seconds(), c.Bed.Host(hostA).On())
	c.awaitFrame(hostA, 1)
	t.Logf("%5.1f s  host-a runs its guest, %v after the loss",
		time.Since(from).Seconds(), time.Since(lost).Round(time.Second))
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Second) {
		list, err := api.ListRecords.Call(within(t), c.Client(hostB), api.RecordsRequest{})
		must(t, err)
		i := slices.IndexFunc(list, func(e evidence.Envelope) bool {
			r, err := e.Record()
			return err == nil && r.Drill == "power "+hostA
		})
		if i >= 0 {
			r, _ := list[i].Record()
			t.Logf("%5.1f s  record %s: %s: %s; steps %v",
				time.Since(from).Seconds(), r.ID, r.Outcome, r.OutcomeReason, r.Steps)
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the drill has no record%s", c.Logs())
		}
	}
	c.undisturbed(2, from)
	if _, err := c.Wait(30*time.Second, "the drill's end", func(s api.Status) bool { return !drillRuns(s) }); err != nil {
		t.Error(err)
	}
}
