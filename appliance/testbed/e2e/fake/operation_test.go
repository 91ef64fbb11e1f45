package fake

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	. "bumpless/appliance/testbed"
)

// A drill that waits for its approval is an operation that lasts as long as the test needs.
func TestE2EOperationBelongsToTheSite(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string { return site + "drill_approval_s: 600\n" }
	})
	c.awaitFrame(hostA, 1)
	c.status(hostB, "full redundancy", func(s api.Status) bool { return s.Redundancy.Redundant })
	drill := api.DrillRequest{Kind: "failover", Target: guest1, Force: true}
	id, err := drill.Endpoint().Begin(within(t), c.Client(hostB), drill)
	must(t, err)
	c.expect(id, hostA, "operation", "list")
	c.expect("does not know which other operations", WitnessHost, "operation", "list")
	c.expectRefusal("witness", WitnessHost, "operation", "cancel", id)

	c.plugInLaptop(LANA)
	c.issue("olga", api.Operator)
	olga := rpc.NewClient(hostA, []string{Address(c.Bed.Host(hostA).Number, LANA)}, apiPort, c.tlsOf("olga"))
	list, err := api.ListOperations.Call(within(t), olga, api.Nothing{})
	must(t, err)
	_, cancelled := api.CancelOperation.Call(within(t), olga, api.CancelRequest{ID: guest1})
	for _, err := range []error{cancelled, api.Follow(within(t), olga, id, func(api.Progress) {})} {
		if r, ok := err.(*api.Refusal); !ok || r.Code != "permission-denied" || len(list.Operations) > 0 {
			t.Errorf("an OPERATOR lists %v, and gets %v; want no access to an ENGINEER's drill", list, err)
		}
	}

	// follow watches the drill through the other server, and calls disturb when the drill waits.
	follow := func(id string, disturb func(), want string) {
		t.Helper()
		if err := api.Follow(t.Context(), c.Client(hostA), id, func(p api.Progress) {
			if p.Approve != "" {
				disturb()
			}
		}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Follow(%s) = %v; want %q", id, err, want)
		}
	}
	follow(guest1, func() { c.expect("is cancelled", hostA, "operation", "cancel", guest1, "--reason", "not today") },
		"root@host-a cancelled the operation: not today")
	second, err := drill.Endpoint().Begin(within(t), c.Client(hostB), drill)
	must(t, err)
	follow(second, func() {
		must(t, c.Bed.Host(hostB).KillDaemon(t.Context()))
		must(t, c.StartDaemon(hostB))
	}, "the daemon of host host-b stopped during the operation")
	follow(id, func() {}, "not today")
}
