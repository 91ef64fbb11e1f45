package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// PauseGuest: halt the vCPUs of the copy with that epoch, unless the clock has passed NotAfter.
// By then the order may be lifted, and the copy on its way to another host.
type PauseGuest struct {
	Guest    string
	Epoch    uint64
	NotAfter time.Duration
}

// Key implements Action.
func (a PauseGuest) Key() string { return key("pause", a.Guest, a.Epoch) }

// pause a copy that is ordered to, one attempt at a time.
func (s *step) pause(c Observed) {
	if c.Status == Running {
		s.again(PauseGuest{Guest: c.Guest, Epoch: c.Epoch, NotAfter: s.now + repeatEvery})
	}
}

// pausing: an attempt to pause this copy may still be open. No move begins meanwhile, since its
// hypervisor would take the halt for the beginning of the switchover.
func (s *step) pausing(g replicated.Guest) bool {
	at, ok := s.sent[PauseGuest{Guest: g.Name, Epoch: g.Instance}.Key()]
	return ok && s.now <= at+repeatEvery
}

// unpause a copy whose pause is lifted. The caller knows that no move in progress has had a gateway here.
func (s *step) unpause(g replicated.Guest, c Observed) {
	if g.Unpaused() && c.Status == Paused && !s.gateLive(g.LastMove) && s.mayStart(s.now) {
		s.resume(g, replicated.Move{})
	}
}
