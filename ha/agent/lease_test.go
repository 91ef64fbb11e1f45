package agent

import (
	"strings"
	"testing"
	"time"

	"bumpless/ha/replicated"
)

// While there was no lease and no copy, the watchdog was petted without limit, and the
// last such order may not have been carried out yet.
func TestAGrantGivesThePetsALimitBeforeAGuestIsStarted(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.lease(1 * s)
	b.step(5*s, Tick{}) // that lease is over
	b.place("scada", "a")
	b.step(5*s, StateChanged{State: b.state})
	for _, a := range b.step(6*s, LeaseReply{AskedAt: 5 * s, Granted: true, Terms: b.terms(), Index: b.state.Index}) {
		switch a := a.(type) {
		case PetWatchdog:
			if a.NotAfter == 8*s {
				return
			}
		case StartGuest:
			t.Fatal("the guest is started first")
		}
	}
	t.Error("no order to pet until the end of the lease")
}

// asksToStop has the source of a move with that budget ask, with a lease from 1 s on.
func asksToStop(t *testing.T, budgetMs int, at time.Duration, change func(*Timing)) *bench {
	l := site(t)
	spec := l.state.Guests["scada"].GuestSpec
	spec.BudgetMs = budgetMs
	l.setSpec(spec)
	b := newBench(t, l.place("scada", "a").setTiming(change), "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s, Copies: []Observed{{Guest: "scada", Epoch: 1, Status: Running}}})
	b.lease(1 * s)
	l.move("scada", "b").ready("scada")
	b.step(1*s, StateChanged{State: l.state})
	b.step(at, MoveAsksToStop{Move: "scada-2"})
	return b
}

func TestALeaseThatDoesNotCoverAStopIsAskedForAtOnce(t *testing.T) {
	at := 1900 * time.Millisecond
	b := asksToStop(t, 2300, at, func(*Timing) {})
	if len(find[AskLease](b.actions)) != 1 || len(find[AllowStop](b.actions)) != 0 || len(find[AbortMove](b.actions)) != 0 {
		t.Fatalf("it does %+v; want a request for a lease", b.actions)
	}
	if yes := find[AllowStop](b.step(at+20*time.Millisecond, LeaseReply{AskedAt: at, Granted: true, Terms: b.terms()})); len(yes) != 1 {
		t.Errorf("%d yes with the new lease; want one", len(yes))
	}
	if yes := find[AllowStop](b.step(at+30*time.Millisecond, Tick{})); len(yes) != 0 {
		t.Error("it says yes twice")
	}
}

// A quick tick must not make the lease end while the gateway takes its yes for good.
func TestALeaseCoversAStopThatBeginsLateOnItsYes(t *testing.T) {
	quick := func(timing *Timing) { timing.PetInterval = 100 * time.Millisecond }
	b := asksToStop(t, 300, 3300*time.Millisecond, quick) // 700 ms are left
	if len(find[AllowStop](b.actions)) != 0 {
		t.Errorf("a stop of 300 ms that may begin %v from now is allowed with 700 ms of the lease left", StopWithin)
	}
	if b := asksToStop(t, 300, 3100*time.Millisecond, quick); len(find[AllowStop](b.actions)) != 1 {
		t.Error("with 900 ms left it is not allowed")
	}
}

func TestAMoveThatNoLeaseCoversIsRefusedBeforeItBegins(t *testing.T) {
	b := asksToStop(t, 2500, 1*s, func(*Timing) {})
	gt := b.agent.local.gateways["scada-2"]
	if _, refused := b.agent.sent["propose/finish/scada-2/refused"]; !refused || gt.started {
		t.Errorf("refused: %v, begun: %v; want it refused and not begun", refused, gt.started)
	}
	if r := replicated.Check(b.state, replicated.Command{By: hostOrder("a"), FinishMove: &replicated.FinishMove{ID: "scada-2", Outcome: replicated.Refused, Reason: gt.result.Why}}); !r.OK() {
		t.Errorf("the log does not take it: %s", r.Text)
	}
	if want := "timing.lease_ms: 3100, or a budget_ms of at most 2400"; !strings.Contains(gt.result.Why, want) {
		t.Errorf("%q; want %q in it", gt.result.Why, want)
	}
}

func TestAStopThatNoNewLeaseComesForIsNotAllowed(t *testing.T) {
	b := asksToStop(t, 2300, 1900*time.Millisecond, func(*Timing) {})
	if abort := find[AbortMove](b.step(3900*time.Millisecond, Tick{})); len(abort) != 0 {
		t.Fatalf("%+v while the lease lasts and is being asked for", abort)
	}
	if abort := find[AbortMove](b.step(4*s, Tick{})); len(abort) != 1 || abort[0].Why != "the host's lease does not cover the switchover" {
		t.Errorf("%+v; want the move's end", abort)
	}
}

// Its watchdog may be broken: then it asks for no lease, and nobody declares a leader
// stopped that goes on leading.
func TestALeaderThatHasNoLeaseGivesItsGuestsAway(t *testing.T) {
	l := site(t).place("scada", "a").place("main1", "b").place("main2", "c")
	b := newBench(t, l, "a")
	running := []Observed{{Guest: "scada", Epoch: 1, Status: Running}}
	b.step(1*s, GuestsObserved{Asked: 1 * s, Copies: running})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 2})
	b.lease(1 * s) // until 4 s
	heard := func(at time.Duration) {
		for _, host := range []string{"b", "c"} {
			b.step(at, LeaseRequested{Host: host, AskedAt: at, Verified: true, Index: l.state.Index})
		}
	}
	heard(4 * s)
	b.step(5*s, GuestsObserved{Asked: 5 * s, Copies: running})
	if gone := find[Propose](b.step(7*s+1, Tick{})); len(gone) != 0 {
		t.Fatalf("it proposes %+v while its copy lives", gone)
	}
	b.step(7*s+2, GuestsObserved{Asked: 7*s + 2})
	if _, left := b.agent.sent["propose/stopped/scada/1"]; !left {
		t.Fatalf("it does %+v without a copy; want the word that none is left", b.actions)
	}
	l.do(hostOrder("a"), replicated.Command{ReportStopped: &replicated.ReportStopped{Host: "a", Guest: "scada", Epoch: 1}})
	heard(8 * s)
	b.step(8*s, StateChanged{State: l.state})
	for key := range b.agent.sent {
		if strings.HasPrefix(key, "propose/place/scada/") {
			return
		}
	}
	t.Error("the guest is placed nowhere else")
}

func TestAHostThatSaidThatItsGuestHasStoppedDoesNotStartItAgain(t *testing.T) {
	l := site(t)
	b := newBench(t, l, "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 2})
	b.lease(1 * s)
	l.place("scada", "a")
	b.step(7*s+1, StateChanged{State: l.state}) // never started
	if _, left := b.agent.sent["propose/stopped/scada/1"]; !left {
		t.Fatalf("it does %+v; want the word that no copy is here", b.actions)
	}
	b.step(8*s, Tick{})
	if starts := find[StartGuest](b.step(8*s, LeaseReply{AskedAt: 8 * s, Granted: true, Terms: b.terms(), Index: l.state.Index})); len(starts) != 0 {
		t.Errorf("with a lease it starts %+v: its word may be entered at any time", starts)
	}
}

// Links that are lost again and again kill a guest each time. That is no crash.
func TestAGuestKilledForALostLeaseIsStartedWithoutBackOff(t *testing.T) {
	b := newBench(t, site(t).place("scada", "a"), "a")
	b.step(0, GuestsObserved{})
	b.step(0, StateChanged{State: b.state})
	epoch := uint64(1)
	for round := range 8 {
		at := time.Duration(round) * 10 * s
		if n := len(find[Propose](b.lease(at))); round > 0 && n != 1 {
			t.Fatalf("round %d: %d proposals to start the guest anew; want one at once", round, n)
		}
		if round > 0 {
			b.do(hostOrder("a"), replicated.Command{Assign: &replicated.Assign{Guest: "scada", To: "a", Epoch: epoch}})
			epoch++
		}
		b.step(at+1*s, StateChanged{State: b.state})
		b.step(at+1*s, GuestStarted{Guest: "scada", Epoch: epoch})
		b.step(at+2*s, GuestsObserved{Asked: at + 2*s, Copies: []Observed{{Guest: "scada", Epoch: epoch, Status: Running}}})
		if kills := find[KillGuest](b.step(at+6*s, Tick{})); len(kills) != 1 {
			t.Fatalf("round %d: %d copies are killed without a lease; want one", round, len(kills))
		}
		b.step(at+7*s, GuestsObserved{Asked: at + 7*s})
	}
}

// A site has long leases where its hosts are slow. A request at each tick would keep a slow leader slow.
func TestUnansweredRequestsDoNotPileUpUnderALongLease(t *testing.T) {
	for _, lease := range []time.Duration{DefaultTiming().Lease, time.Minute} {
		b := newBench(t, site(t), "a")
		b.agent.lease.timing.Lease = lease
		asked := 0
		for at := time.Duration(0); at < lease/2; at += DefaultTiming().PetInterval / 2 { // a request is open for so long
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

func TestAHostRepeatsItsRequestsByTheLeaseThatItWasGranted(t *testing.T) {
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
