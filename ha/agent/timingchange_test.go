package agent

import (
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func longTiming(t *Timing) { t.Lease, t.WatchdogTimeout, t.PetInterval = 40*s, 30*s, 10*s }

func defaultTiming(t *Timing) { *t = DefaultTiming() }

func TestLeaseUsesGrantedTerms(t *testing.T) {
	b := newBench(t, site(t), "a")
	short := b.terms()
	b.setTiming(longTiming)
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.step(1*s, StateChanged{State: b.state})
	b.step(1*s, Tick{})
	pets := find[Permit](b.step(1*s, LeaseReply{AskedAt: 1 * s, Granted: true, Terms: short}))
	want := Permit{Until: 4 * s, KillAt: 6 * s, Timeout: 4 * s, MaxTimeout: 4 * s, PetInterval: s / 2}
	if len(pets) != 1 || pets[0] != want {
		t.Errorf("pets = %+v; want %+v", pets, want)
	}
}

func TestAGrantWithoutValidTermsIsNoLease(t *testing.T) {
	b := newBench(t, site(t), "a")
	terms := b.terms()
	terms.Timing.PetIntervalMs = 0
	b.step(1*s, Tick{})
	if b.step(1*s, LeaseReply{AskedAt: 1 * s, Granted: true, Terms: terms}); b.agent.Summary(1 * s).Leased {
		t.Error("Leased = true; want false")
	}
}

func TestWatchdogChangesBeforeTicks(t *testing.T) {
	b := newBench(t, site(t), "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.lease(1 * s)
	b.setTiming(longTiming)
	b.step(2*s, StateChanged{State: b.state})
	b.step(2*s, Tick{})
	if got := b.agent.TickInterval(); got != 250*time.Millisecond {
		t.Errorf("under the short lease TickInterval() = %v; want 250ms", got)
	}
	agent, actions := Step(b.agent, 2*s, LeaseReply{AskedAt: 2 * s, Granted: true, Terms: b.terms()})
	if pets := find[Permit](actions); len(pets) != 1 || pets[0].Timeout != 30*s {
		t.Fatalf("pets = %+v; want one with a timeout of 30s", pets)
	}
	for armed, want := range map[time.Duration]time.Duration{4 * s: 1 * s, 30 * s: 5 * s} {
		if next, _ := Step(agent, 2*s, WatchdogPetted{NotAfter: 42 * s, Timeout: armed}); next.TickInterval() != want {
			t.Errorf("armed with %v: TickInterval() = %v; want %v", armed, next.TickInterval(), want)
		}
	}
}

func TestAShorterLeaseDoesNotEndALongerOne(t *testing.T) {
	b := newBench(t, site(t).setTiming(longTiming), "a")
	b.step(1*s, GuestsObserved{Asked: 1 * s})
	b.lease(1 * s)
	b.setTiming(defaultTiming)
	for _, tt := range []struct{ at, until, timeout time.Duration }{{20 * s, 41 * s, 30 * s}, {39 * s, 42 * s, 4 * s}} {
		b.lease(tt.at)
		if pet := find[Permit](b.step(tt.at, Tick{}))[0]; pet.Until != tt.until || pet.Timeout != tt.timeout {
			t.Errorf("at %v: %+v; want a pet until %v with a timeout of %v", tt.at, pet, tt.until, tt.timeout)
		}
	}
}

// Before its first lease, the host petted the watchdog with its saved timeout, which no leader has allowed for.
func TestNoStartBeforeLeasedPet(t *testing.T) {
	l := site(t).place("scada", "a")
	spec := l.state.Guests["main1"].GuestSpec
	spec.Failover = plan.Fenced
	l.setSpec(spec)
	l.place("main1", "a")
	spec.Failover = plan.Auto
	l.setSpec(spec)
	a := newBench(t, l, "a").agent
	a.Advance(1*s, StateChanged{State: l.state})
	a.Advance(1*s, GuestsObserved{Asked: 1 * s})
	a.Advance(1*s, Tick{})
	a.Advance(1*s, LeaseReply{AskedAt: 1 * s, Granted: true, Terms: l.terms()})
	running := GuestsObserved{Asked: 2 * s, Instances: []Observed{{Guest: "main1", Epoch: 1, Status: Running}}}
	for _, tt := range []struct {
		event Event
		want  int
	}{{running, 0}, {WatchdogPetted{Timeout: 4 * s}, 0}, {WatchdogPetted{NotAfter: 4 * s, Timeout: 4 * s}, 1}} {
		actions, accepts := a.Advance(2*s, tt.event), 0
		for _, p := range find[Propose](actions) {
			if p.Command.AcceptPolicy != nil {
				accepts++
			}
		}
		if starts := len(find[StartGuest](actions)); starts != tt.want || accepts != tt.want {
			t.Errorf("after %+v: %d starts and %d AcceptPolicy; want %d of each", tt.event, starts, accepts, tt.want)
		}
	}
}

func TestTimingSettlesAfterDelay(t *testing.T) {
	b := newBench(t, site(t).setTiming(longTiming).setTiming(defaultTiming), "a")
	b.step(1*s, StateChanged{State: b.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 2})
	delay := b.agent.TimingBound().FailoverDelay()
	settled := 10*s + delay
	for _, tt := range []struct {
		at, armed, allowed time.Duration
		settles            bool
	}{
		{5 * s, 0, 30 * s, false},
		{10 * s, 30 * s, 30 * s, false},
		{settled - 1, 4 * s, 4 * s, false},
		{settled, 4 * s, 4 * s, true},
		{settled + 1*s, 30 * s, 4 * s, true}, // the proposal may be committed at any time
	} {
		actions, settles := b.step(tt.at,
			LeaseRequested{Host: "b", AskedAt: tt.at, Verified: true, WatchdogTimeout: tt.armed}), false
		for _, p := range find[Propose](actions) {
			settles = settles || p.Command.SettleTiming != nil && p.Command.Term == 2 && p.LocalOnly
		}
		if got := find[GrantLease](actions)[0].Terms.MaxWatchdogTimeout; got != tt.allowed || settles != tt.settles {
			t.Errorf("at %v, armed with %v: allows %v, settles %v; want %v, %v",
				tt.at, tt.armed, got, settles, tt.allowed, tt.settles)
		}
	}
}

func TestRestartWaitsForLongerLease(t *testing.T) {
	long := DefaultTiming()
	longTiming(&long)
	for name, tt := range map[string]struct {
		saved   Timing
		applied func(*Timing)
	}{"saved is shorter": {DefaultTiming(), longTiming}, "applied is shorter": {long, defaultTiming}} {
		a := New(Config{Self: "a", Role: replicated.Server, Timing: tt.saved}, 0)
		a.Advance(0, StateChanged{State: site(t).place("scada", "a").setTiming(tt.applied).state})
		a.Advance(0, GuestsObserved{Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Running}}})
		for want, at := range []time.Duration{long.Lease - 1, long.Lease} {
			if got := len(find[KillGuest](a.Advance(at, Tick{}))); got != want {
				t.Errorf("%s: %d kills at %v; want %d", name, got, at, want)
			}
		}
	}
}
