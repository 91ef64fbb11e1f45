package agent

import (
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// SetIsolation sets or clears the flag that lets an instance keep running without a lease. The daemon stores the
// flag with the instance, where a restarted daemon finds it. It responds with IsolationSet, and reports the
// flag in Observed.RunsIsolated.
type SetIsolation struct {
	Guest string
	Epoch uint64
	Run   bool
}

// Key implements Action.
func (a SetIsolation) Key() string { return key("isolation", a.Guest, a.Epoch) }

// IsolationSet reports that a SetIsolation action has finished, successfully or not, and has no further effect.
type IsolationSet struct{ Guest string }

func (IsolationSet) event() {}

// isolationChange tracks the SetIsolation actions of one guest. open is true while an action that sets the flag may
// still take effect. at is the time of the last response; observations from before that time are stale.
type isolationChange struct {
	open bool
	at   time.Duration
}

// followPolicy sets or clears the flag that lets an instance run without a lease, as the guest's failover policy
// demands, and accepts a changed policy. A policy that lets this host do less is accepted only once the flag and the
// stored permission to start the guest without a quorum are known to match that policy. The host must also hold a
// lease. Without a lease, the failover delay might already have elapsed while the instance is still alive.
func (s *step) followPolicy(c Observed) {
	g, known := s.state.Guests[c.Guest]
	if !known || g.MayRun[s.cfg.Self] != c.Epoch {
		return
	}
	want := g.Rights().Exceeds(plan.Auto)
	leased := s.now < s.guardedUntil() && !s.lease.lapsed
	if !want && c.RunsIsolated && !leased && g.OutlivesWaiting() {
		return // a host that returns from isolation learns of the change before it has a lease, and would kill the guest
	}
	if want != c.RunsIsolated {
		if s.emitThrottled(SetIsolation{Guest: c.Guest, Epoch: c.Epoch, Run: want}) && want {
			s.local.guests.edit(c.Guest).isolation = isolationChange{open: true}
		}
		return
	}
	m := s.local.guests.get(c.Guest).isolation
	certain := !m.open && s.local.seenAt > m.at && !s.claimsMore(g.Name, g.WantedPolicy)
	if g.Policy != g.WantedPolicy && len(g.MayRun) == 1 && certain && leased {
		accept := replicated.AcceptPolicy{Host: s.cfg.Self, Guest: g.Name, Index: g.PolicyIndex}
		s.propose(key("policy", g.Name, g.PolicyIndex), replicated.Command{AcceptPolicy: &accept})
	}
}

func (s *step) isolationSet(e IsolationSet) {
	s.local.guests.edit(e.Guest).isolation = isolationChange{at: s.now}
}

// mayContinue reports whether the local instance of g may resume now, after a move paused it but did not hand it over.
func (s *step) mayContinue(g replicated.Guest) bool {
	c, there := s.observed(g.Name, g.Instance)
	return s.leased(s.now) && !s.lease.lapsed || there && c.RunsIsolated
}
