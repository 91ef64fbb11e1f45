package plan

import "time"

// An automatic move that was refused is not retried until the site changes. A move that failed or was rolled back is
// retried with a growing delay. A refused move is retried likewise if waiting is dangerous: the guest's host is
// failing, or the guest is still on its partner's host. A destination that could not prepare gets a few more
// attempts, because it may only have been slow.

// last returns the guest's latest finished move if that move left the guest on its current host, and otherwise nil.
func (p pair) last() *Move {
	m := p.ended[p.g.LastMove]
	if m == nil || m.From != p.g.Owner || m.Outcome == Moved {
		return nil
	}
	return m
}

// prepareTries is how many moves in a row may fail while the destination prepares, before that is treated as a lasting
// refusal.
const prepareTries = 3

func (p pair) refusedBefore() bool {
	m := p.last()
	return m != nil && m.Outcome == Refused && p.Generation <= m.Generation && !p.retriesRefusal(m)
}

// retriesRefusal reports whether the refused move m is retried after a delay, even if the site does not change.
func (p pair) retriesRefusal(m *Move) bool {
	return p.exposed() || m.Standby && !m.Prepared || m.Cause == CauseDrain && !m.Prepared && p.g.Tries < prepareTries
}

// cancelled reports whether a user has cancelled an automatic move of the guest, and the leader must respect that.
// A drain waits until it is requested again. Other moves wait for Automation.RestoreAfter.
func (p pair) cancelled() bool {
	m, owner := p.last(), p.places[p.g.Owner]
	switch {
	case m == nil || owner == nil || m.Outcome != Cancelled || m.Index < owner.ServiceIndex:
		return false
	case owner.Service == Draining:
		return true
	}
	return m.Cause.Automatic() && m.EndSeen && p.Now-m.Ended < p.Automation.restoreAfter()
}

// exposed reports whether it is risky to leave the guest on its current host. That is so if the host is failing, or if
// the host is in service and also runs the guest's redundant partner.
func (p pair) exposed() bool {
	owner := p.places[p.g.Owner]
	return owner != nil &&
		(owner.Health.State == Failing || owner.Service == InService && pair{p.site, p.g, owner}.partner() != nil)
}

// pauseLeft returns the time until the guest's move may be retried.
func (p pair) pauseLeft() time.Duration {
	m := p.last()
	if m == nil || m.Outcome == Cancelled || !m.EndSeen || p.RetryPause == nil {
		return 0
	}
	if m.Standby && m.Outcome != RolledBack && p.g.Tries == 1 {
		return 0 // the standby may have been broken before the move began
	}
	if m.Outcome == Refused && (!p.retriesRefusal(m) || p.Generation > m.Generation) {
		return 0
	}
	return max(0, m.Ended+p.RetryPause(p.g.Tries)-p.Now)
}
