package agent

// followRecovered: this daemon acted upon entries that a recovery has lost. Their epochs and
// moves are given out again, so that what it remembers of them would be taken for what comes
// now. It goes on as a restarted one does.
func (s *step) followRecovered() {
	cfg := s.cfg
	cfg.Timing = s.lease.timing
	anew := New(cfg, s.now)
	anew.local.starting, anew.watchdog.unlimitedAt = s.local.starting, s.watchdog.unlimitedAt
	anew.leader, anew.restore = s.leader, s.restore
	s.Agent = anew
}

// beginsAnew: the log was begun or recovered, not every host had said that nothing runs on it,
// and no guest has been placed since. What a log that is lost let run has no lease any more,
// and is dead after the waiting period.
func (s *step) beginsAnew() bool {
	delay := max(s.TimingBound().FailoverDelay(), s.cfg.Timing.FailoverDelay()) // the lost log may have had this host's saved timing
	if len(s.state.Site.Unconfirmed) == 0 || s.now-s.leader.since >= delay {
		return false
	}
	for _, g := range s.state.Guests {
		if g.InstanceIndex > s.state.Site.Index {
			return false
		}
	}
	return true
}
