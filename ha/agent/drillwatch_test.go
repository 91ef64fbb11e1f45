package agent

import (
	"testing"
	"time"

	"bumpless/ha/replicated"
)

func TestLeaderTakesOverOrphanedDrill(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.step(1*s, LeadershipChanged{Leader: true, Term: 1})
	state, r := replicated.Apply(b.state, replicated.Command{
		By:        asHost("b"),
		HoldDrill: &replicated.HoldDrill{Number: 1, Kind: "power", Target: "c"},
	})
	if !r.OK() {
		t.Fatal(r.Text)
	}
	takes := func(now time.Duration, e Event) (taken bool) {
		for _, a := range b.step(now, e) {
			p, is := a.(Propose)
			taken = taken || is && p.Command.TakeDrill != nil && p.Command.Term == 1 && p.LocalOnly
		}
		return taken
	}
	if takes(2*s, StateChanged{State: state}) || takes(2*s+replicated.DrillSilence-1, Tick{}) {
		t.Error("the leader took over the drill before DrillSilence had elapsed")
	}
	if !takes(2*s+replicated.DrillSilence, Tick{}) {
		t.Error("the leader did not take over the drill of an unreachable runner")
	}
}

func TestLeaderTakesOverDisplacedDrill(t *testing.T) {
	for _, displaced := range []bool{false, true} {
		b := newBench(t, site(t), "a")
		b.step(1*s, LeadershipChanged{Leader: true, Term: 1})
		state := b.state
		state.Index++
		state.Drill = replicated.Drill{Number: 1, Runner: "a", Displaced: displaced}
		b.step(2*s, StateChanged{State: state})
		taken := false
		for _, p := range find[Propose](b.step(2*s+replicated.DrillSilence, Tick{})) {
			taken = taken || p.Command.TakeDrill != nil
		}
		if taken != displaced {
			t.Errorf("Displaced = %v: proposes TakeDrill = %v; want %v", displaced, taken, displaced)
		}
	}
}
