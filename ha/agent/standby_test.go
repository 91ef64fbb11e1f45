package agent

import (
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// newPreparedSite returns the leader of a site in which main1 runs on host a, which is prepared for a drain.
func newPreparedSite(t *testing.T) *bench {
	b := newBench(t, site(t).place("main1", "a").place("main2", "b").want("scada", false), "a")
	b.prepare(1)
	b.step(0, StateChanged{State: b.state})
	b.step(0, LeadershipChanged{Leader: true, Term: 1})
	return b
}

func (b *bench) prepare(atMs int64) {
	by := operator
	by.AtMs = atMs
	b.do(by, replicated.Command{PrepareDrain: &replicated.PrepareDrain{Host: "a", On: true}})
}

// decide lets the leader have contact with the hosts, and applies its decisions about standbys.
func (b *bench) decide(at time.Duration, hosts ...string) {
	b.step(at, StateChanged{State: b.state})
	for _, host := range hosts {
		b.agent.leader.hosts.edit(host).lastGrant = momentAt(at)
	}
	for _, p := range find[Propose](b.step(at, Tick{})) {
		if c := p.Command; c.BeginStandby != nil || c.PrepareDrain != nil {
			b.do(c.By, c)
		}
	}
}

func TestAStandbyFollowsTheBestDestination(t *testing.T) {
	b := newPreparedSite(t)
	b.decide(s, "a", "b", "c")
	first := b.state.Standbys["main1"]
	if b.decide(10*s, "a", "b"); first.To != "c" || b.state.Standbys["main1"].ID != first.ID {
		t.Fatalf("standbys = %+v, then %+v; want the standby to stay on host c", first, b.state.Standbys)
	}
	b.move("main2", "c").ready("main2")
	b.do(asHost("c"), replicated.Command{
		FinishMove: &replicated.FinishMove{ID: b.state.Moves["main2"].ID, Outcome: plan.Moved},
	})
	b.decide(20*s, "a", "b", "c")
	second := b.state.Standbys["main1"]
	if b.decide(30*s, "a", "b", "c"); second.To != "b" || b.state.Standbys["main1"].ID != second.ID {
		t.Errorf("standbys = %+v, then %+v; want the standby to stay on host b, away from main2", second, b.state.Standbys)
	}
}

func TestAPreparationExpiresUnlessItIsRepeated(t *testing.T) {
	b := newPreparedSite(t)
	b.decide(s, "a", "b", "c")
	b.prepare(2)
	b.decide(time.Hour, "a", "b", "c")
	if b.decide(time.Hour+replicated.PreparationLasts-s, "a", "b", "c"); !b.state.Hosts["a"].Prepared {
		t.Fatal("the preparation has expired early")
	}
	b.decide(time.Hour+replicated.PreparationLasts, "a", "b", "c")
	if b.state.Hosts["a"].Prepared || len(b.state.Standbys) > 0 {
		t.Errorf("Prepared = %v, standbys = %v; want neither", b.state.Hosts["a"].Prepared, b.state.Standbys)
	}
}
