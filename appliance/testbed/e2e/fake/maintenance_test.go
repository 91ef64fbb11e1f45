package fake

import (
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
)

// The guests of the fake QEMU cannot move, so this test covers predictions, starts and cancellation.
// TestE2EMaintenanceOnTwoServers in package qemu covers the moves.
func TestE2EPartnersShareAServerOnlyIfTheyMust(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	for _, host := range c.Options().Hosts {
		c.status(host, "either server to be dispensable", func(s api.Status) bool {
			a := s.Loss(hostA)
			return a.Tolerated && s.Loss(hostB).Tolerated && s.Redundancy.Redundant &&
				a.Of("prot1").Verdict == plan.Covered && a.Of("prot3").Verdict == plan.Restarts
		})
	}
	c.expect("can lose host-b: yes: prot2 stops, but its partner prot1 runs (unsupervised)", hostA, "status")
	c.expect("guest prot2 moves to host-a: no other server can take it, so it shares host host-a with its partner",
		hostA, "host", "drain", hostB, "--dry-run")
	c.expect("it then shares that server with its partner prot1", hostA, "guest", "move", "prot2", hostA, "--dry-run")
	c.expect("WARNING: the partner prot1 runs, but is unsupervised", hostA, "guest", "stop", "prot2", "--dry-run")
	c.expectRefusal("no operation is listed", hostA, "operation", "cancel", "prot2")
	c.expect("guest prot2 gets a standby on host-a", hostA, "host", "drain", hostB, "--prepare", "--dry-run")
	c.expectRefusal("no operation is listed", hostA, "operation", "cancel", hostB)
	for _, withdraw := range [][]string{{"operation", "cancel", hostB}, {"host", "resume", hostB}} {
		c.expect("is being prepared", hostA, "host", "drain", hostB, "--prepare", "--no-wait")
		c.expect("host host-b is prepared for a drain", hostA, "status")
		c.expect("no longer prepared", hostA, withdraw...)
	}
	c.expect("would be: the estimates", hostA, "guest", "reset-estimates", "prot2", "--dry-run")
	c.expect("the estimates for moves of guest prot2 are reset", hostB, "guest", "reset-estimates", "prot2")
	c.expect("the estimates for moves of guest prot2 are reset", hostB, "history")

	shareHost := func(value string) {
		c.changeSiteFile(func(text string) string {
			text = strings.Replace(text, "automation: {share_host: never, ", "automation: {", 1)
			return strings.Replace(text, "automation: {", "automation: {share_host: "+value+", ", 1)
		})
	}
	shareHost("never")
	c.expectRefusal("if you then switch host-b off: prot2 stops, but its partner prot1 runs (unsupervised)",
		hostA, "host", "drain", hostB, "--dry-run")
	c.expect("1 guest stays", hostA, "host", "drain", hostB, "--no-wait")
	c.expect("host-b is in service", hostA, "operation", "cancel", hostB)
	shareHost("maintenance")

	// If a guest is started while its own server is drained, it starts on the server that runs its redundant partner.
	c.expect("", hostA, "guest", "stop", "prot2")
	c.waitFor("has stopped", "prot2", func(g api.Guest) bool { return g.State() == api.GuestStopped })
	c.expect("can be switched off", hostA, "host", "drain", hostB)
	c.expect("", hostA, "guest", "start", "prot2")
	c.awaitFrame(hostA, 2)
	for _, host := range c.Options().Hosts {
		c.status(host, "the alarm about the shared server", func(s api.Status) bool {
			return hasAlarm(api.AlarmGroupSharesHost)(s) && s.Loss(hostA).Of("prot1").Gap == plan.GapPartner
		})
	}
	c.expect("in service", hostA, "host", "resume", hostB)
	c.status(hostA, "a move that separates the partners", func(api.Status) bool {
		events, err := api.ListEvents.Call(within(t), c.Client(hostA), api.EventsRequest{})
		return err == nil && slices.ContainsFunc(events, func(e api.Event) bool {
			return e.Cause == plan.CauseSeparate && e.Guest == "prot2" && e.To == hostB
		})
	})
}
