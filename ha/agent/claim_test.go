package agent

import (
	"testing"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// A move can begin before the source has started the instance. The source then withdraws its claim in order to report
// the instance as stopped. If the move ends first, the source starts the instance, which needs a claim again.
func TestInstanceThatStartsAfterAWithdrawalGetsAClaim(t *testing.T) {
	l := site(t)
	spec := replicated.GuestSpec{Name: "scada", MemoryMiB: 1024, BudgetMs: 300, Failover: plan.Fenced}
	l.setSpec(spec)
	l.place("scada", "a")
	b := newBench(t, l, "a")
	b.step(s, GuestsObserved{Asked: s, Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Running}}})
	b.lease(s)
	if !b.agent.Claims("scada") {
		t.Fatal("the host has no claim to the first instance")
	}
	b.step(s, GuestsObserved{Asked: s})
	l.do(asHost("a"), replicated.Command{Assign: &replicated.Assign{Guest: "scada", To: "a", Epoch: 1}})
	l.move("scada", "b")
	actions := b.agent.Advance(s, StateChanged{State: l.state}) // the disk does not respond yet
	l.do(asHost("b"), replicated.Command{ReportStopped: &replicated.ReportStopped{Host: "b", Guest: "scada", Epoch: 3}})
	actions = append(actions, b.agent.Advance(s, StateChanged{State: l.state})...)
	if starts := find[StartGuest](actions); len(starts) != 1 || starts[0].Epoch != 2 {
		t.Fatalf("StartGuest = %+v; want one for epoch 2", starts)
	}
	b.step(s, ClaimStored{Guest: "scada"})
	b.step(s, GuestStarted{Guest: "scada", Epoch: 2})
	b.step(2*s, GuestsObserved{Asked: 2 * s, Instances: []Observed{{Guest: "scada", Epoch: 2, Status: Running}}})
	if got := b.agent.local.guests.get("scada").claim.Epoch; got != 2 {
		t.Errorf("the stored claim has epoch %d; want 2", got)
	}
}
