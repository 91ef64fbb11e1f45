package agent

import (
	"fmt"
	"time"

	"bumpless/ha/replicated"
)

// The timing may change at any time, and hosts learn of a change in any order or not at all. Four rules keep a
// failover safe, and none of them ends a lease early:
//
//  1. A grant carries its Terms. A host counts the lease and arms its watchdog by them, never by its own copy of the
//     configuration. So it does not matter what a host knows of the log, or what a restarted daemon has saved.
//  2. A leader grants under the timing that it has applied, and waits for a silent host by TimingBound. The bound
//     covers every grant, also of earlier leaders: a leader has applied all their entries before it leads.
//  3. The leader lowers the bound when it has led and granted only under the current timing for one failover delay
//     of the bound. All earlier grants have then ended, with their watchdog timeouts and resets.
//  4. The timeout of a watchdog may lag. Terms.MaxWatchdogTimeout covers a host that reports a longer one, and such a
//     grant restarts the wait of rule 3. Pets without a lease are covered by no grant, so nothing comes to depend on
//     the watchdog before it has taken a pet under a lease: see watchdogView.guards.

// Terms are the conditions of one lease.
type Terms struct {
	// Timing is the site's timing as the leader had applied it.
	Timing replicated.Timing `json:"timing"`
	// MaxWatchdogTimeout is the longest timeout that the host's watchdog may run with under this lease. It is at
	// least the timeout in Timing.
	MaxWatchdogTimeout time.Duration `json:"max_watchdog_timeout_ns"`
}

// Terms returns the terms of a lease under t for a host whose watchdog follows t.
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

// TimingBound returns the timing by which a leader waits for a silent host. It is the site's timing, except for a
// while after a field of that was lowered.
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

// terms (at the leader) returns the terms of a lease for a host whose watchdog runs with the given timeout, 0 if the
// host does not know it.
func (s *step) terms(armed time.Duration) Terms {
	terms, longest := s.siteTiming().Terms(), s.TimingBound().WatchdogTimeout
	lags := armed == 0 || armed > terms.MaxWatchdogTimeout
	if lags && longest > terms.MaxWatchdogTimeout && !s.leader.settling {
		terms.MaxWatchdogTimeout, s.leader.boundUsed = longest, s.now
	}
	return terms
}

// settleTiming (at the leader) lowers the bound once no lease depends on it. The proposal may enter the log at any
// later time in this term, so from then on no grant may use the bound.
func (s *step) settleTiming() {
	c := s.state.Config
	if c.TimingBound == c.Timing || s.now-s.leader.boundUsed < s.TimingBound().FailoverDelay() {
		return
	}
	s.leader.settling = true
	s.proposeHere(fmt.Sprintf("timing/%d", c.Revision), replicated.Command{SettleTiming: &replicated.SettleTiming{Revision: c.Revision}})
}

// watchdogView is what is known of this host's watchdog.
type watchdogView struct {
	// timeout is what the watchdog last reported to run with, 0 before its first report.
	timeout time.Duration
	// guards reports whether the watchdog has taken a pet under a lease since unlimitedAt. Before, it may be counting
	// down from a longer timeout than the lease allows.
	guards bool
	// unlimitedAt is the time of the last PetWatchdog without a limit.
	unlimitedAt time.Duration
}

// watchdogPetted takes in a confirmed pet. A lease that ends after unlimitedAt was not held then, so its pet was
// requested later.
func (s *step) watchdogPetted(e WatchdogPetted) {
	s.watchdog.timeout = e.Timeout
	if e.NotAfter > s.watchdog.unlimitedAt {
		s.watchdog.guards = true
	}
}
