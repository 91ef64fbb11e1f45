package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// PauseGuest halts the vCPUs of the instance with the given epoch, unless the clock has passed NotAfter. After that
// time the pause may have been lifted and a move of the instance may have started.
type PauseGuest struct {
	Guest    string
	Epoch    uint64
	NotAfter time.Duration
}

// Key implements Action.
func (a PauseGuest) Key() string { return key("pause", a.Guest, a.Epoch) }

// pause emits a PauseGuest action for a running instance, at most one at a time. It first waits for the migration
// process of a dropped standby to exit, because the hypervisor would mistake the halt for the start of a switchover.
func (s *step) pause(c Observed) {
	if c.Status == Running && !s.sends(c.Guest, "") {
		s.emitThrottled(PauseGuest{Guest: c.Guest, Epoch: c.Epoch, NotAfter: s.now + repeatInterval})
	}
}

// pausing reports whether an attempt to pause the instance of g may still be in progress. No move may start
// meanwhile, because the hypervisor would mistake the halt for the start of the switchover.
func (s *step) pausing(g replicated.Guest) bool {
	at, ok := s.sent[PauseGuest{Guest: g.Name, Epoch: g.Instance}.Key()]
	return ok && s.now <= at+repeatInterval
}

// unpause resumes an instance after a user has ended its pause. The caller must ensure that no move in progress has
// started a migration process on this host.
func (s *step) unpause(g replicated.Guest, c Observed) {
	if g.Unpaused() && c.Status == Paused && !s.gatewayAlive(g.LastMove) && s.mayStart(s.now) {
		s.resume(g, replicated.Move{})
	}
}
