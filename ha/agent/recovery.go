package agent

// followRecovered resets the agent after a cluster recovery has discarded Raft entries that this daemon acted on.
// The epochs and move IDs of those entries will be reused, so the old records would be mistaken for new ones.
// The agent continues like a restarted daemon.
func (s *step) followRecovered() {
	cfg := s.cfg
	cfg.Timing = s.lease.timing
	fresh := New(cfg, s.now)
	fresh.local.starting = s.local.starting
	fresh.leader, fresh.restore = s.leader, s.restore
	fresh.local.claims = s.local.claims
	for guest, v := range fresh.local.claims {
		v.released = 0
		fresh.local.claims[guest] = v
	}
	s.Agent = fresh
}

// awaitsOldLeases reports whether the leader must delay the first placement after a bootstrap or a recovery. That is
// the case if some host has not confirmed that it runs no guests. Instances from the lost Raft log can get no new
// lease, so they are dead after the failover delay.
func (s *step) awaitsOldLeases() bool {
	// The lost Raft log may have used this host's saved timing.
	delay := max(s.TimingBound().FailoverDelay(), s.cfg.Timing.FailoverDelay())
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
