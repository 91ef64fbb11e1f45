package replicated

import (
	"strings"
	"testing"

	"bumpless/ha/plan"
)

// withStandby returns a site in which scada runs on host a and has a ready standby on host b.
func withStandby(t *testing.T) *log {
	l := site(t).changeSpec("scada", func(s *GuestSpec) { s.Standby = plan.StandbyWarm }).place("scada", "a")
	l.do(asHost("w"), l.beginStandby("scada", "b"))
	l.do(asHost("b"), standbyReady("scada-2"))
	return l
}

func (l *log) beginStandby(guest, to string) Command {
	return Command{BeginStandby: &BeginStandby{Guest: guest, To: to, Epoch: l.state.Guests[guest].Epoch}}
}

func standbyReady(id string) Command {
	return Command{DestinationReady: &DestinationReady{ID: id, Addresses: []string{"192.0.2.1:7000"}, Standby: true}}
}

func (l *log) nextMove(guest, to string) Command {
	return Command{BeginMove: &BeginMove{ID: l.state.NextMoveID(guest, to), Guest: guest, To: to,
		Epoch: l.state.Guests[guest].Epoch}}
}

func TestAMoveTakesTheStandbyOverAndIsConfirmedAgain(t *testing.T) {
	l := withStandby(t)
	b := l.state.Standbys["scada"]
	if g := l.state.Guests["scada"]; len(g.MayRun) != 1 || b.Phase != Ready {
		t.Fatalf("MayRun = %v, standby = %+v; want one instance and a ready standby", g.MayRun, b)
	}
	l.do(operator, l.nextMove("scada", "b"))
	m := l.state.Moves["scada"]
	if m.ID != b.ID || m.Epoch != b.Epoch || !m.Inherited(b.Index) || !m.Standby || m.Phase != Preparing ||
		len(l.state.Standbys) != 0 || l.state.Guests["scada"].MayRun["b"] != b.Epoch {
		t.Fatalf("move = %+v, standbys = %v; want the standby %+v as a move in preparation", m, l.state.Standbys, b)
	}
	for _, late := range []Command{standbyReady(b.ID), {EndStandby: &EndStandby{ID: b.ID}}} {
		if r := l.try(asHost("b"), late); r.Code != Stale || l.state.Moves["scada"].Phase != Preparing {
			t.Errorf("a late report about the standby: %+v; want it refused as stale", r)
		}
	}
}

func TestAStandbyBlocksNoCommand(t *testing.T) {
	for name, c := range map[string]struct {
		do     func(l *log)
		reason string
	}{
		"stop": {func(l *log) { l.want("scada", false) }, "stopped"},
		"restart": {func(l *log) {
			l.do(operator, Command{SetPower: &SetPower{Guest: "scada", To: PowerRestart}})
		}, "restarted"},
		"edit": {func(l *log) { l.changeSpec("scada", func(s *GuestSpec) { s.BudgetMs++ }) },
			"definition"},
		"move to a third server":   {func(l *log) { l.do(operator, l.nextMove("scada", "c")) }, "being moved"},
		"drain of its host":        {func(l *log) { l.maintain("b") }, "out of service"},
		"loss of the guest's host": {func(l *log) { l.gone("a") }, "stopped"},
		"start that needs the memory": {func(l *log) {
			l.setSpec(GuestSpec{Name: "big", MemoryMiB: 4096, BudgetMs: 300}).place("big", "b")
		}, "MiB free"},
	} {
		t.Run(name, func(t *testing.T) {
			l := withStandby(t)
			c.do(l)
			if last := l.state.Guests["scada"].LastStandby; len(l.state.Standbys) != 0 || last.Failed ||
				!strings.Contains(last.Reason, c.reason) {
				t.Errorf("standbys = %v, LastStandby = %+v; want it dropped with %q", l.state.Standbys, last, c.reason)
			}
		})
	}
}

func TestTheIDOfAnEndedStandbyIsNotUsedAgain(t *testing.T) {
	l := withStandby(t)
	late := l.nextMove("scada", "b")
	l.do(asHost("a"), Command{EndStandby: &EndStandby{ID: "scada-2", Reason: "the link broke"}})
	if r := l.try(operator, late); r.Code != Stale {
		t.Errorf("a move with the ended standby's ID: %+v; want it refused as stale", r)
	}
	if l.do(operator, l.nextMove("scada", "b")); l.state.Moves["scada"].Standby {
		t.Errorf("move = %+v; want a move without a standby", l.state.Moves["scada"])
	}
}

func TestAPreparedDrainKeepsItsStandbysUntilTheHostIsResumed(t *testing.T) {
	l := site(t).place("scada", "a")
	if r := l.try(asHost("w"), l.beginStandby("scada", "b")); r.OK() {
		t.Fatal("a guest of a healthy host got a standby by default")
	}
	l.do(operator, Command{PrepareDrain: &PrepareDrain{Host: "a", On: true}})
	l.do(asHost("w"), l.beginStandby("scada", "b"))
	if l.maintain("a"); len(l.state.Standbys) != 1 {
		t.Fatal("the drain has dropped the standby that was prepared for it")
	}
	l.do(operator, Command{Cancel: &Cancel{Host: "a"}})
	if l.state.Hosts["a"].Prepared || len(l.state.Standbys) != 0 {
		t.Errorf("after cancel: Prepared = %v, standbys = %v; want neither", l.state.Hosts["a"].Prepared, l.state.Standbys)
	}
}

// A standby may be days older than its move. What has happened meanwhile precedes the move.
func TestAMoveFromAStandbyIsDatedToItsOwnCommand(t *testing.T) {
	l := withStandby(t)
	l.maintain("a")
	seen := &Observations{Index: l.state.Index, Guests: map[string]Ability{"scada": {}}}
	l.do(operator, l.nextMove("scada", "b"))
	if m := l.state.Moves["scada"]; m.Index < l.state.Hosts["a"].ServiceIndex {
		t.Errorf("the move has index %d; want it after its drain, which would otherwise ignore a cancellation", m.Index)
	}
	l.do(asHost("b"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: plan.Moved}})
	if seen.of(l.state.Guests["scada"]).Obstacle == "" {
		t.Error("an observation from before the move shows that the moved guest is able to trip; want an obstacle")
	}
}
