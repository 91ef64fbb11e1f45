package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// ShutDownGuest: ask the copy's operating system to shut down, as the power button does.
// Nothing is lost if it does not: KillGuest follows.
type ShutDownGuest struct {
	Guest string
	Epoch uint64
}

// Key implements Action.
func (a ShutDownGuest) Key() string { return key("shut-down", a.Guest, a.Epoch) }

// shutdown of a copy, since when this daemon has asked for it.
type shutdown struct {
	epoch uint64
	since time.Duration
}

// askAgain is the pause between two requests to shut down: an operating system that is just
// booting ignores the power button.
const askAgain = 10 * time.Second

// ordered says why an order has the copy killed now; "" when none does, or when the guest still
// has time to shut itself down.
func (s *step) ordered(g replicated.Guest, c Observed) string {
	why := g.Ended()
	if why == "" {
		if _, was := s.local.shutdowns[c.Guest]; was { // the next order begins anew
			delete(s.local.shutdowns, c.Guest)
			delete(s.sent, ShutDownGuest{Guest: c.Guest, Epoch: c.Epoch}.Key())
		}
		return ""
	}
	if g.WantRunning && !s.mayStart(s.now) {
		return "" // a restart: the copy runs on until another one can be started here
	}
	if s.endsItself(g, c) {
		return ""
	}
	return why
}

// endsItself asks a copy that is ordered to end to shut itself down, and says whether there is
// still time for that. A restarted daemon counts from its own beginning.
func (s *step) endsItself(g replicated.Guest, c Observed) bool {
	if g.GraceMs == 0 || c.Status == Paused && !g.Unpaused() || c.Status == Incoming {
		return false
	}
	asked, is := s.local.shutdowns[c.Guest]
	if !is || asked.epoch != c.Epoch {
		asked = shutdown{epoch: c.Epoch, since: s.now}
		s.local.shutdowns[c.Guest] = asked
	}
	if s.now-asked.since >= time.Duration(g.GraceMs)*time.Millisecond {
		return false
	}
	if c.Status == Paused {
		s.unpause(g, c)
		return true
	}
	s.atMostEvery(askAgain, ShutDownGuest{Guest: c.Guest, Epoch: c.Epoch})
	return true
}
