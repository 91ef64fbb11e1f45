package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// MarkIsolation: put down beside the copy, where a restarted daemon finds it, whether
// the copy may run on without a lease. Answered by IsolationMarked, and by
// Observed.RunsIsolated.
type MarkIsolation struct {
	Guest string
	Epoch uint64
	Run   bool
}

// Key implements Action.
func (a MarkIsolation) Key() string { return key("isolation", a.Guest, a.Epoch) }

// IsolationMarked answers MarkIsolation, whether it succeeded or not: nothing of it
// happens any more.
type IsolationMarked struct{ Guest string }

func (IsolationMarked) event() {}

// marking is a MarkIsolation with Run that may still take effect, and when the last one
// was answered. What was observed before that says nothing.
type marking struct {
	open bool
	at   time.Duration
}

// markIsolation keeps the mark of a copy as the log wants it, and accepts for this host
// once the mark is certainly gone. It does so under a lease: from then on the copy does
// not outlive the lease, and the leader has granted one lately. Without one the leader
// might have waited long enough already, while the copy is yet to be killed.
func (s *step) markIsolation(c Observed) {
	g, known := s.state.Guests[c.Guest]
	if !known || g.MayRun[s.cfg.Self] != c.Epoch {
		return
	}
	want := g.OutlivesWaiting() && g.WhenIsolated == replicated.RunIsolated
	if want != c.RunsIsolated {
		if s.again(MarkIsolation{Guest: c.Guest, Epoch: c.Epoch, Run: want}) && want {
			s.local.marks[c.Guest] = marking{open: true}
		}
		return
	}
	leased := s.leased(s.now) && !s.lease.lapsed && s.watchdog.guards
	if m := s.local.marks[c.Guest]; !want && g.OutlivesWaiting() && !m.open && s.local.seenAt > m.at && leased {
		s.propose(key("isolation", g.Name, g.IsolationIndex),
			replicated.Command{AcceptIsolation: &replicated.AcceptIsolation{Host: s.cfg.Self, Guest: g.Name, Index: g.IsolationIndex}})
	}
}

func (s *step) isolationMarked(e IsolationMarked) {
	s.local.marks[e.Guest] = marking{at: s.now}
}

// mayContinue: a paused copy of this host that did not commit its move may run on now.
func (s *step) mayContinue(g replicated.Guest) bool {
	c, there := s.observed(g.Name, g.Instance)
	return s.leased(s.now) && !s.lease.lapsed || there && c.RunsIsolated
}
