package agent

import (
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// MarkIsolation sets or clears the marker that lets an instance keep running without a lease. The daemon stores the
// marker with the instance, where a restarted daemon finds it. It responds with IsolationMarked, and reports the
// marker in Observed.RunsIsolated.
type MarkIsolation struct {
	Guest string
	Epoch uint64
	Run   bool
}

// Key implements Action.
func (a MarkIsolation) Key() string { return key("isolation", a.Guest, a.Epoch) }

// IsolationMarked reports that a MarkIsolation action has finished, successfully or not, and has no further effect.
type IsolationMarked struct{ Guest string }

func (IsolationMarked) event() {}

// isolationChange tracks the MarkIsolation actions of one guest. open is true while an action that sets the marker may still
// take effect. at is the time of the last response; observations from before that time are stale.
type isolationChange struct {
	open bool
	at   time.Duration
}

// followPolicy sets or clears the marker that lets an instance run without a lease, as the guest's failover policy
// demands, and accepts a changed policy. A policy that lets this host do less is accepted only once the marker and the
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
		if s.emitThrottled(MarkIsolation{Guest: c.Guest, Epoch: c.Epoch, Run: want}) && want {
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

func (s *step) isolationMarked(e IsolationMarked) {
	s.local.guests.edit(e.Guest).isolation = isolationChange{at: s.now}
}

// mayContinue reports whether the local instance of g may resume now, after a move paused it but did not hand it over.
func (s *step) mayContinue(g replicated.Guest) bool {
	c, there := s.observed(g.Name, g.Instance)
	return s.leased(s.now) && !s.lease.lapsed || there && c.RunsIsolated
}
