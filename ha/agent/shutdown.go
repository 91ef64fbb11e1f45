package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// ShutDownGuest asks the guest's operating system to shut down, like a press of the power button. If the guest
// ignores the request, KillGuest follows.
type ShutDownGuest struct {
	Guest string
	Epoch uint64
}

// Key implements Action.
func (a ShutDownGuest) Key() string { return key("shut-down", a.Guest, a.Epoch) }

// shutdown records when this daemon first asked an instance to shut down.
type shutdown struct {
	epoch uint64
	since time.Duration
}

// shutdownRepeatInterval is the interval between two shutdown requests. They are repeated because an operating system
// ignores the power button while it boots.
const shutdownRepeatInterval = 10 * time.Second

// requestedKillReason returns the reason to kill instance c for a stop or restart request. It returns "" if there is
// no such request or if the guest still has time to shut down gracefully.
func (s *step) requestedKillReason(g replicated.Guest, c Observed) string {
	why := g.Ended()
	if why == "" {
		if asked := &s.local.guests.edit(c.Guest).shutdown; asked.epoch != 0 { // the next request gets a new grace period
			*asked = shutdown{}
			delete(s.sent, ShutDownGuest{Guest: c.Guest, Epoch: c.Epoch}.Key())
		}
		return ""
	}
	if g.WantRunning && !s.mayStart(s.now) {
		return "" // delay a restart until this host is allowed to start the new instance
	}
	if s.shutDownGracefully(g, c) {
		return ""
	}
	return why
}

// shutDownGracefully asks an instance to shut down gracefully and reports whether its grace period is still running.
// A daemon restart also restarts the grace period.
func (s *step) shutDownGracefully(g replicated.Guest, c Observed) bool {
	if g.GraceMs == 0 || c.Status == Paused || c.Status == Incoming {
		return false
	}
	asked := &s.local.guests.edit(c.Guest).shutdown
	if asked.epoch != c.Epoch {
		*asked = shutdown{epoch: c.Epoch, since: s.now}
	}
	if s.now-asked.since >= time.Duration(g.GraceMs)*time.Millisecond {
		return false
	}
	s.atMostEvery(shutdownRepeatInterval, ShutDownGuest{Guest: c.Guest, Epoch: c.Epoch})
	return true
}
