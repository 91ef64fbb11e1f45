package agent

import (
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// One StateChanged event can cover several commands, so the leader may never see the state in which a host was unwell.
func TestUnseenInterruptionRestartsTheHealthyTime(t *testing.T) {
	health := func(l *log, to plan.HealthState) {
		report := replicated.ReportHealth{Host: "b", Health: plan.Health{State: to}}
		l.do(asHost("b"), replicated.Command{ReportHealth: &report})
	}
	drain := func(l *log, on bool) {
		l.do(operator, replicated.Command{SetMaintenance: &replicated.SetMaintenance{Host: "b", On: on}})
	}
	for _, tt := range []struct {
		name   string
		change func(*log)
		want   time.Duration
	}{
		{"the same health again", func(l *log) { health(l, plan.OK) }, s},
		{"failing and healthy", func(l *log) { health(l, plan.Failing); health(l, plan.OK) }, 0},
		{"drained and resumed", func(l *log) { drain(l, true); drain(l, false) }, 0},
	} {
		b := newBench(t, site(t), "a")
		health(b.log, plan.OK)
		b.step(s, StateChanged{State: b.state})
		b.step(s, LeadershipChanged{Leader: true, Term: 1})
		b.agent.leader.hosts.edit("b").lastGrant = momentAt(s)
		b.step(s, Tick{})
		tt.change(b.log)
		b.step(2*s, StateChanged{State: b.state})
		if got := b.agent.hostFacts(2*s, b.state.Hosts["b"]).WellFor; got != tt.want {
			t.Errorf("%s: WellFor = %v; want %v", tt.name, got, tt.want)
		}
	}
}

func TestAFailureIsReportedBeforeTheNextTick(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.lease(s)
	proposals := find[Propose](b.step(s, HealthObserved{plan.Health{State: plan.Failing}}))
	if len(proposals) != 1 || proposals[0].Command.ReportHealth == nil {
		t.Errorf("proposals = %+v; want the health report", proposals)
	}
}
