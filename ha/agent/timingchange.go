package agent

import (
	"fmt"
	"time"

	"bumpless/ha/replicated"
)

// The timing may change at any time, and hosts may learn of a change late or never. Four rules keep a failover safe,
// and none of them ends a lease early:
//
//  1. A grant carries its Terms. A host times the lease and arms its watchdog from the Terms, never from its own
//     configuration. So a stale cluster state or a stale saved timing on that host does no harm.
//  2. A leader grants leases under the timing that it has applied, and waits for an unreachable host according to
//     TimingBound. The bound also covers the grants of earlier leaders, because a leader first applies their entries.
//  3. The leader lowers the bound after it has granted leases only under the current timing for one failover delay
//     of the bound. All earlier leases have then ended, including their watchdog timeouts and resets.
//  4. A watchdog may still use an older timeout. Terms.MaxWatchdogTimeout covers a host that reports a longer timeout,
//     and such a grant restarts the wait of rule 3. No grant covers a pet without a lease, so no guest may rely on the
//     watchdog until it has been petted under a lease. See watchdogState.guards.

// Terms are the conditions of one lease.
type Terms struct {
	// Timing is the site's timing as the leader had applied it.
	Timing replicated.Timing `json:"timing"`
	// MaxWatchdogTimeout is the longest timeout that the host's watchdog may run with under this lease. It is at
	// least the timeout in Timing.
	MaxWatchdogTimeout time.Duration `json:"max_watchdog_timeout_ns"`
}

// Terms returns the conditions of a lease under the timing settings t, for a host whose watchdog already has the
// timeout that t specifies.
func (t Timing) Terms() Terms {
	return Terms{Timing: t.Replicated(), MaxWatchdogTimeout: t.WatchdogTimeout}
}

// With returns t with the fields that the configuration sets taken from r.
func (t Timing) With(r replicated.Timing) Timing {
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	t.Lease, t.LeaderLease, t.DriftPPM = ms(r.LeaseMs), ms(r.LeaderLeaseMs), r.ClockDriftPPM
	t.WatchdogTimeout, t.ResetTime, t.PetInterval = ms(r.WatchdogTimeoutMs), ms(r.ResetTimeMs), ms(r.PetIntervalMs)
	t.Election = ms(r.ElectionMs)
	return t
}

// Replicated returns the fields of t that the configuration sets.
func (t Timing) Replicated() replicated.Timing {
	return replicated.Timing{
		LeaseMs:           int(t.Lease.Milliseconds()),
		LeaderLeaseMs:     int(t.LeaderLease.Milliseconds()),
		ClockDriftPPM:     t.DriftPPM,
		WatchdogTimeoutMs: int(t.WatchdogTimeout.Milliseconds()),
		ResetTimeMs:       int(t.ResetTime.Milliseconds()),
		PetIntervalMs:     int(t.PetInterval.Milliseconds()),
		ElectionMs:        int(t.Election.Milliseconds()),
	}
}

// siteTiming returns the timing of the applied configuration, or Config.Timing before there is one.
func (a *Agent) siteTiming() Timing {
	if a.state.Config.Revision == 0 {
		return a.cfg.Timing
	}
	return a.cfg.Timing.With(a.state.Config.Timing)
}

// TimingBound returns the timing that determines how long a leader waits for an unreachable host. It equals the site's
// timing, except for a while after one of the values was lowered.
func (a Agent) TimingBound() Timing {
	if a.state.Config.Revision == 0 {
		return a.cfg.Timing
	}
	return a.cfg.Timing.With(a.state.Config.TimingBound)
}

// TickInterval returns how often the agent needs a Tick. It may change with every event.
func (a Agent) TickInterval() time.Duration {
	pet := min(a.lease.timing.PetInterval, a.siteTiming().PetInterval)
	if a.watchdog.timeout > 0 {
		pet = min(pet, a.watchdog.timeout/2) // the device may have refused a longer timeout
	}
	return pet / 2
}

// terms runs on the leader. It returns the conditions of a lease for a host whose watchdog has the given timeout. The
// timeout is 0 if the host does not know it.
func (s *step) terms(armed time.Duration) Terms {
	terms, longest := s.siteTiming().Terms(), s.TimingBound().WatchdogTimeout
	lags := armed == 0 || armed > terms.MaxWatchdogTimeout
	if lags && longest > terms.MaxWatchdogTimeout && !s.leader.settling {
		terms.MaxWatchdogTimeout, s.leader.boundUsed = longest, s.now
	}
	return terms
}

// settleTiming runs on the leader after a timing value was lowered. Once no lease with the old, longer timing can still
// be held, it proposes to compute the failover delay from the new timing. The proposal may be committed at any later
// time in this term, so from then on no lease may be granted that needs the old timing.
func (s *step) settleTiming() {
	c := s.state.Config
	if c.TimingBound == c.Timing || s.now-s.leader.boundUsed < s.TimingBound().FailoverDelay() {
		return
	}
	s.leader.settling = true
	s.proposeHere(fmt.Sprintf("timing/%d", c.Revision), replicated.Command{
		SettleTiming: &replicated.SettleTiming{Revision: c.Revision},
	})
}

// watchdogState is the last known state of this host's watchdog.
type watchdogState struct {
	// timeout is the timeout that the watchdog last reported, or 0 before its first report.
	timeout time.Duration
	// guards is the end of the latest lease under which the watchdog was petted. After that time, the process that
	// holds the watchdog may pet it without a lease, and with a timeout that the leader has not allowed for.
	guards time.Duration
	// permit is the lease status that the agent last sent to the process that pets the watchdog.
	permit Permit
}

func (s *step) watchdogPetted(e WatchdogPetted) {
	s.watchdog.timeout, s.watchdog.guards = e.Timeout, max(s.watchdog.guards, e.NotAfter)
}

// guardedUntil returns the time until which this host may create an instance that needs a lease.
func (a *Agent) guardedUntil() time.Duration { return min(a.lease.until, a.watchdog.guards) }
