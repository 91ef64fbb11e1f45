package agent

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Timing holds the times that the safety of a failover rests on. The configuration sets the fields up to Election,
// and may change them at any time: see Terms.
type Timing struct {
	// Lease is how long a host may run guests after it requested a lease. A shorter lease gives a faster failover.
	// A longer lease lets guests survive a longer time without a leader.
	Lease time.Duration
	// LeaderLease is how long a leader that has lost its quorum may still believe that it leads. It is only a safety
	// margin, because a quorum confirms every grant separately.
	LeaderLease time.Duration
	// DriftPPM is the maximum rate error of a host's clock, in parts per million. Two clocks differ by up to twice
	// that rate.
	DriftPPM int
	// WatchdogTimeout is the time from the last pet to the reset of the host.
	WatchdogTimeout time.Duration
	// ResetTime is the time from the watchdog's expiry until the host's CPUs
	// have really stopped.
	ResetTime time.Duration
	// PetInterval is the longest time between two pets.
	PetInterval time.Duration
	// Election is the Raft election timeout. The agent itself does not use it.
	Election time.Duration
	// PrepareTimeout bounds how long the destination of a move may take to get ready. See PrepareLimit.
	PrepareTimeout time.Duration
	// RetryMin and RetryMax bound the back-off of automatic retries.
	RetryMin, RetryMax time.Duration
}

const defaultLease = 3 * time.Second

// DefaultTiming returns a timing for servers whose hardware watchdog has a resolution of 1 s.
func DefaultTiming() Timing {
	return Timing{
		Lease: defaultLease, LeaderLease: time.Second, DriftPPM: 500,
		WatchdogTimeout: 4 * time.Second, ResetTime: 2 * time.Second, PetInterval: 500 * time.Millisecond,
		Election:       500 * time.Millisecond,
		PrepareTimeout: 30 * time.Second, RetryMin: 5 * time.Second, RetryMax: 5 * time.Minute,
	}
}

// PrepareLimit returns how long the destination of a move may take to get ready. It is PrepareTimeout, scaled up by the
// ratio of Lease to the default lease, because a long lease indicates slow hosts.
func (t Timing) PrepareLimit() time.Duration { return t.PrepareTimeout * max(1, t.Lease/defaultLease) }

// FailoverDelay returns how long the leader waits before it declares the instances of an unreachable host dead. The
// delay counts from the last grant to that host by any leader. See Agent.sinceLastGrant. It assumes the worst case:
// the lease was requested at the moment of the grant, and the last pet came at the very end of the lease.
func (t Timing) FailoverDelay() time.Duration { return t.undrifted() + t.drift() }

func (t Timing) undrifted() time.Duration {
	return t.Lease + t.LeaderLease + t.WatchdogTimeout + t.ResetTime
}

// drift returns the margin for a slow clock on the unreachable host and a fast clock on the leader. With p as the
// drift rate, it extends the delay to undrifted * (1+p)/(1-p), rounded up.
func (t Timing) drift() time.Duration {
	part, whole := t.undrifted()*time.Duration(2*t.DriftPPM), time.Duration(1e6-t.DriftPPM)
	return (part + whole - 1) / whole
}

// Grace returns how long a host keeps requesting a new lease after expiry before it kills its instances. The watchdog
// is not petted meanwhile, so it still stops them within its timeout, which the failover delay includes. The other
// half of the timeout is reserved for killing them. Guests thus survive a hung daemon or a missing leader for
// Lease - AskInterval + Grace.
func (t Timing) Grace() time.Duration { return t.WatchdogTimeout / 2 }

// stoppedAfter returns the time from a lease request until a working host that gets no further lease has killed its
// instances. The kill itself is allowed half of the grace period.
func (t Timing) stoppedAfter() time.Duration { return t.Lease + t.Grace() + t.Grace()/2 + t.drift() }

// askInterval returns the normal interval between two lease requests. Two requests can be lost before the lease
// expires.
func askInterval(lease time.Duration) time.Duration { return lease / 3 }

// AskInterval returns the normal interval between two lease requests, which is one third of Lease.
func (t Timing) AskInterval() time.Duration { return askInterval(t.Lease) }

// ExplainFailoverDelay returns one line that shows how the failover delay is computed. It is printed at startup.
func (t Timing) ExplainFailoverDelay() string {
	return fmt.Sprintf(
		"failover delay %v = lease %v + leader lease %v + watchdog %v + reset %v + drift %v (2 x %d ppm); "+
			"the guests of an unreachable host start elsewhere after this delay, "+
			"or as soon as a fence device or an operator confirms that the host is off",
		t.FailoverDelay().Round(time.Millisecond), t.Lease, t.LeaderLease, t.WatchdogTimeout, t.ResetTime,
		t.drift().Round(time.Millisecond), t.DriftPPM)
}

// StopWithin is how long after AllowStop the source's migrator may still stop the guest. The lease must last
// for this time plus the guest's whole blackout budget.
const StopWithin = 500 * time.Millisecond

// leaseRoundTrip is the time allowed for requesting a lease and getting it confirmed by a quorum.
const leaseRoundTrip = 100 * time.Millisecond

// stopNeeds returns how much lease time must remain before a move may stop a guest with the given budget.
func (t Timing) stopNeeds(budgetMs int) time.Duration {
	return time.Duration(budgetMs)*time.Millisecond + max(StopWithin, t.PetInterval)
}

// CoversStop returns an error if even a new lease is too short to cover the switchover of a guest with a budget of
// budgetMs milliseconds. Such a guest cannot be moved.
func (t Timing) CoversStop(budgetMs int) error {
	need := t.stopNeeds(budgetMs) + leaseRoundTrip
	if need <= t.Lease {
		return nil
	}
	most := budgetMs - int((need-t.Lease+time.Millisecond-1)/time.Millisecond)
	return fmt.Errorf("a budget of %d ms is too long for timing.lease_ms (%v), "+
		"which must cover the entire switchover: "+
		"set timing.lease_ms to %d, or budget_ms to at most %d",
		budgetMs, t.Lease, need/time.Millisecond, most)
}

// Validate checks the constraints that the failover delay relies on. The error lists every violated constraint.
func (t Timing) Validate() error {
	var bad []string
	must := func(ok bool, format string, args ...any) {
		if !ok {
			bad = append(bad, fmt.Sprintf(format, args...))
		}
	}
	must(t.Lease > 0 && t.PetInterval > 0 && t.WatchdogTimeout > 0,
		"lease, petting interval and watchdog timeout must be above 0")
	must(t.LeaderLease >= 0 && t.ResetTime >= 0 && t.PrepareTimeout >= 0, "no time may be negative")
	must(t.Lease >= 4*t.PetInterval,
		"lease %v must be at least four petting intervals of %v, so that two lease requests can be lost",
		t.Lease, t.PetInterval)
	must(t.WatchdogTimeout >= 2*t.PetInterval,
		"watchdog timeout %v must be at least two petting intervals of %v, or one late pet resets the host",
		t.WatchdogTimeout, t.PetInterval)
	must(t.DriftPPM >= 0 && t.DriftPPM <= 100_000, "clock drift %d ppm must be within 0 to 100000", t.DriftPPM)
	must(t.RetryMin > 0 && t.RetryMax >= t.RetryMin,
		"the minimum retry delay %v must be above 0 and at most the maximum %v", t.RetryMin, t.RetryMax)
	must(t.undrifted() < time.Hour, "the failover delay must be below one hour")
	if len(bad) == 0 {
		return nil
	}
	return errors.New("timing: " + strings.Join(bad, "; ") + ": correct the timing section of the configuration")
}

// backOff returns the delay before the nth retry, counted from 1.
func (t Timing) backOff(n int) time.Duration {
	d := t.RetryMin
	for i := 1; i < n && d < t.RetryMax; i++ {
		d *= 2
	}
	return min(d, t.RetryMax)
}

// askRetryInterval returns the delay before an unanswered lease request is repeated. The retry falls on the last tick
// within one twelfth of the lease. This keeps six or seven requests outstanding for any lease duration; more would
// overload a leader that is already slow.
func (t Timing) askRetryInterval(lease time.Duration) time.Duration {
	return max(0, lease/12-t.PetInterval/2)
}
