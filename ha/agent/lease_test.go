package agent

import (
	"strings"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// The process that pets the watchdog may pet it without a lease, but only after the end of the last lease that the
// daemon has passed to that process.
func TestStartEndsWithTheLeaseThatTheHolderKnows(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.lease(1 * s) // until 4 s
	b.step(2*s, Tick{})
	b.agent.Advance(2*s, LeaseReply{AskedAt: 2 * s, Granted: true, Terms: b.terms()}) // until 5 s, not confirmed
	b.place("scada", "a")
	_, actions := Step(b.agent, 2*s, StateChanged{State: b.state})
	if starts := find[StartGuest](actions); len(starts) != 1 || starts[0].NotAfter != 4*s {
		t.Errorf("starts = %+v; want one, not after 4s", starts)
	}
	if _, actions := Step(b.agent, 4*s, StateChanged{State: b.state}); len(find[StartGuest](actions)) != 0 {
		t.Errorf("actions at 4s = %+v; want no start", actions)
	}
}

// asksToStop returns the source host of a move, with a lease from 1 s. At the time at, its migrator asks for
// permission to stop the guest.
func asksToStop(t *testing.T, budgetMs int, at time.Duration, change func(*Timing)) *bench {
	l := site(t)
	spec := l.state.Guests["scada"].GuestSpec
	spec.BudgetMs = budgetMs
	l.setSpec(spec)
	b := newBench(t, l.place("scada", "a").setTiming(change), "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s, Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Running}}})
	b.lease(1 * s)
	l.move("scada", "b").ready("scada")
	b.step(1*s, StateChanged{State: l.state})
	b.step(at, MoveAsksToStop{Move: "scada-2"})
	return b
}

func TestShortLeaseIsRenewedForStop(t *testing.T) {
	at := 1900 * time.Millisecond
	b := asksToStop(t, 2300, at, func(*Timing) {})
	if len(find[AskLease](b.actions)) != 1 || len(find[AllowStop](b.actions)) != 0 ||
		len(find[AbortMove](b.actions)) != 0 {
		t.Fatalf("actions = %+v; want a request for a lease", b.actions)
	}
	if yes := find[AllowStop](b.step(at+20*time.Millisecond,
		LeaseReply{AskedAt: at, Granted: true, Terms: b.terms()})); len(yes) != 1 {
		t.Errorf("%d AllowStop actions with the new lease; want one", len(yes))
	}
	if yes := find[AllowStop](b.step(at+30*time.Millisecond, Tick{})); len(yes) != 0 {
		t.Error("AllowStop was emitted twice")
	}
}

// Even with a short interval between watchdog pets, the lease must cover the full time in which the migrator
// may act on its permission to stop the guest (AllowStop).
func TestLeaseCoversLateStop(t *testing.T) {
	quick := func(timing *Timing) { timing.PetInterval = 100 * time.Millisecond }
	b := asksToStop(t, 300, 3300*time.Millisecond, quick) // 700 ms are left
	if len(find[AllowStop](b.actions)) != 0 {
		t.Errorf("a stop of 300 ms that may begin %v from now is allowed with 700 ms of the lease left", StopWithin)
	}
	if b := asksToStop(t, 300, 3100*time.Millisecond, quick); len(find[AllowStop](b.actions)) != 1 {
		t.Error("the stop was not allowed with 900 ms of the lease left")
	}
}

func TestBudgetAboveLeaseRefusesMove(t *testing.T) {
	b := asksToStop(t, 2500, 1*s, func(*Timing) {})
	p := b.agent.local.moves.get("scada-2").process
	if _, refused := b.agent.sent["propose/finish/scada-2/refused"]; !refused || p.started {
		t.Errorf("refused: %v, begun: %v; want it refused and not begun", refused, p.started)
	}
	if r := replicated.Check(b.state,
		replicated.Command{By: asHost("a"), FinishMove: &replicated.FinishMove{ID: "scada-2",
			Outcome: plan.Refused, Reason: p.result.Why}}); !r.OK() {
		t.Errorf("Apply refuses the FinishMove command: %s", r.Text)
	}
	if want := "timing.lease_ms to 3100, or budget_ms to at most 2400"; !strings.Contains(p.result.Why, want) {
		t.Errorf("%q; want %q in it", p.result.Why, want)
	}
}

func TestMoveAbortsWithoutNewLease(t *testing.T) {
	b := asksToStop(t, 2300, 1900*time.Millisecond, func(*Timing) {})
	if abort := find[AbortMove](b.step(3900*time.Millisecond, Tick{})); len(abort) != 0 {
		t.Fatalf("got %+v; want no abort while the lease is valid and being renewed", abort)
	}
	if abort := find[AbortMove](b.step(4*s, Tick{})); len(abort) != 1 ||
		abort[0].Why != "the host's last contact with the leader is too old for a switchover" {
		t.Errorf("got %+v; want one AbortMove for the short lease", abort)
	}
}

// A leader with a broken watchdog requests no lease, and no other host declares the leader's guests stopped. It must
// therefore report them as stopped itself, so that they can start elsewhere.
func TestUnleasedLeaderReleasesGuests(t *testing.T) {
	l := site(t).place("scada", "a").place("main1", "b").place("main2", "c")
	b := newBench(t, l, "a")
	running := []Observed{{Guest: "scada", Epoch: 1, Status: Running}}
	b.step(1*s, GuestsObserved{Asked: 1 * s, Instances: running})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 2})
	b.lease(1 * s) // until 4 s
	renewLeases := func(at time.Duration) {
		for _, host := range []string{"b", "c"} {
			b.step(at, LeaseRequested{Host: host, AskedAt: at, Verified: true, Index: l.state.Index})
		}
	}
	renewLeases(4 * s)
	b.step(5*s, GuestsObserved{Asked: 5 * s, Instances: running})
	if gone := find[Propose](b.step(7*s+1, Tick{})); len(gone) != 0 {
		t.Fatalf("the leader proposes %+v while its instance is alive", gone)
	}
	b.step(7*s+2, GuestsObserved{Asked: 7*s + 2})
	if _, left := b.agent.sent["propose/stopped/scada/1"]; !left {
		t.Fatalf("actions without an instance = %+v; want a ReportStopped proposal", b.actions)
	}
	l.do(asHost("a"), replicated.Command{ReportStopped: &replicated.ReportStopped{Host: "a", Guest: "scada", Epoch: 1}})
	renewLeases(8 * s)
	b.step(8*s, StateChanged{State: l.state})
	for key := range b.agent.sent {
		if strings.HasPrefix(key, "propose/place/scada/") {
			return
		}
	}
	t.Error("the leader did not propose another host for the guest")
}

func TestNoStartAfterReportStopped(t *testing.T) {
	l := site(t)
	b := newBench(t, l, "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 2})
	b.lease(1 * s)
	l.place("scada", "a")
	b.step(7*s+1, StateChanged{State: l.state}) // never started
	if _, left := b.agent.sent["propose/stopped/scada/1"]; !left {
		t.Fatalf("actions = %+v; want a ReportStopped proposal", b.actions)
	}
	b.step(8*s, Tick{})
	if starts := find[StartGuest](b.step(8*s,
		LeaseReply{AskedAt: 8 * s, Granted: true, Terms: b.terms(), Index: l.state.Index})); len(starts) != 0 {
		t.Errorf("the host starts %+v, although its ReportStopped may still be committed", starts)
	}
}

// Each repeated link failure kills the guest through a lost lease. Such a kill must not count as a crash.
func TestLostLeaseCausesNoBackOff(t *testing.T) {
	b := newBench(t, site(t).place("scada", "a"), "a")
	b.step(0, GuestsObserved{})
	b.step(0, StateChanged{State: b.state})
	epoch := uint64(1)
	for round := range 8 {
		at := time.Duration(round) * 10 * s
		if report := find[Propose](b.lease(at)); round > 0 {
			if len(report) != 1 || report[0].Command.ReportFault == nil {
				t.Fatalf("round %d: proposals = %+v; want the report of the kill", round, report)
			}
			b.do(asHost("a"), report[0].Command)
			if p := find[Propose](b.step(at, StateChanged{State: b.state})); len(p) != 1 || p[0].Command.Assign == nil {
				t.Fatalf("round %d: proposals = %+v; want one to restart the guest at once", round, p)
			}
			b.do(asHost("a"), replicated.Command{Assign: &replicated.Assign{Guest: "scada", To: "a", Epoch: epoch}})
			epoch++
		}
		b.step(at+1*s, StateChanged{State: b.state})
		b.step(at+1*s, GuestStarted{Guest: "scada", Epoch: epoch})
		b.step(at+2*s, GuestsObserved{
			Asked:     at + 2*s,
			Instances: []Observed{{Guest: "scada", Epoch: epoch, Status: Running}},
		})
		if kills := find[KillGuest](b.step(at+6*s, Tick{})); len(kills) != 1 {
			t.Fatalf("round %d: %d instances are killed without a lease; want one", round, len(kills))
		}
		b.step(at+7*s, GuestsObserved{Asked: at + 7*s})
	}
}

// Sites with slow hosts use long leases. A request on every tick would overload a leader that is already slow.
func TestLeaseRequestsDoNotPileUp(t *testing.T) {
	for _, lease := range []time.Duration{DefaultTiming().Lease, time.Minute} {
		b := newBench(t, site(t), "a")
		b.agent.lease.timing.Lease = lease
		asked := 0
		for at := time.Duration(0); at < lease/2; at += DefaultTiming().PetInterval / 2 { // requests time out then
			for _, a := range b.step(10*s+at, Tick{}) {
				if _, asks := a.(AskLease); asks {
					asked++
				}
			}
		}
		if asked < 6 || asked > 7 {
			t.Errorf("lease %v: %d requests are open at once; want 6 or 7", lease, asked)
		}
	}
}

func TestRetriesFollowGrantedLease(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.agent.lease.timing.Lease = time.Minute
	b.step(1*s, Tick{})
	b.step(1*s, LeaseReply{AskedAt: 1 * s, Granted: true, Terms: b.terms()})
	for _, at := range []time.Duration{2500 * time.Millisecond, 2750 * time.Millisecond} {
		if len(find[AskLease](b.step(at, Tick{}))) == 0 {
			t.Errorf("no request at %v, and the lease ends at %v", at, b.agent.lease.until)
		}
	}
}
