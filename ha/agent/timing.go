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
	// Lease is how long a host may run guests after the moment at which it
	// asked for a lease. Shorter: quicker takeover; longer: a longer loss of
	// the leader is ridden out without a guest being killed.
	Lease time.Duration
	// LeaderLease is how long a leader that lost its quorum may still believe
	// that it leads. Grants are confirmed by a quorum one by one, so that it
	// is a reserve and not a need.
	LeaderLease time.Duration
	// DriftPPM bounds how wrong a host's clock runs, in parts per million; two
	// hosts' clocks run apart by twice that.
	DriftPPM int
	// WatchdogTimeout is the time from the last pet to the reset of the host.
	WatchdogTimeout time.Duration
	// ResetTime is the time from the watchdog's expiry until the host's CPUs
	// have really stopped.
	ResetTime time.Duration
	// PetInterval is the longest time between two pets.
	PetInterval time.Duration
	// Election is how long Raft bears a silent leader. The agent decides nothing by it.
	Election time.Duration
	// PrepareTimeout bounds how long the destination of a move may take to get ready.
	PrepareTimeout time.Duration
	// RetryMin and RetryMax bound the back-off of automatic repetitions.
	RetryMin, RetryMax time.Duration
}

// DefaultTiming suits servers with a hardware watchdog of 1 s resolution.
func DefaultTiming() Timing {
	return Timing{
		Lease: 3 * time.Second, LeaderLease: time.Second, DriftPPM: 500,
		WatchdogTimeout: 4 * time.Second, ResetTime: 2 * time.Second, PetInterval: 500 * time.Millisecond,
		Election:       500 * time.Millisecond,
		PrepareTimeout: 30 * time.Second, RetryMin: 5 * time.Second, RetryMax: 5 * time.Minute,
	}
}

// FailoverDelay is how long the leader waits, from the later of its last grant
// to a silent host and its own election, before it takes the host's copies for
// dead. The lease may have been asked for at the very moment of the grant; the
// last pet may have come at the very end of the lease.
func (t Timing) FailoverDelay() time.Duration { return t.undrifted() + t.drift() }

func (t Timing) undrifted() time.Duration {
	return t.Lease + t.LeaderLease + t.WatchdogTimeout + t.ResetTime
}

// drift covers a slow clock at the silent host and a fast one at the leader:
// undrifted x (1+p)/(1-p), rounded up.
func (t Timing) drift() time.Duration {
	part, whole := t.undrifted()*time.Duration(2*t.DriftPPM), time.Duration(1e6-t.DriftPPM)
	return (part + whole - 1) / whole
}

// Grace is how long a host whose lease has run out asks for a new one before it
// kills its copies. The watchdog is not petted meanwhile and ends them all the same
// within its timeout, which the waiting period counts: half of it is left for the
// killing. So a daemon that hangs, or a leader that is away, for Lease - AskInterval +
// Grace costs no guest.
func (t Timing) Grace() time.Duration { return t.WatchdogTimeout / 2 }

// askInterval is the time between two requests for a lease, when they are
// answered: two may be lost before the lease runs out.
func askInterval(lease time.Duration) time.Duration { return lease / 3 }

// AskInterval is that of a whole lease.
func (t Timing) AskInterval() time.Duration { return askInterval(t.Lease) }

// ExplainFailoverDelay says in one line what the waiting period consists of,
// for printing at start-up.
func (t Timing) ExplainFailoverDelay() string {
	return fmt.Sprintf("waiting period %v = lease %v + leader lease %v + watchdog %v + reset %v + drift %v (2 x %d ppm): "+
		"a guest of a host that fell silent is started elsewhere after that, or at once on proof",
		t.FailoverDelay().Round(time.Millisecond), t.Lease, t.LeaderLease, t.WatchdogTimeout, t.ResetTime, t.drift().Round(time.Millisecond), t.DriftPPM)
}

// StopWithin is for how long behind a yes the source's gateway may stop the guest:
// the lease covers a stop of the whole budget that begins so late.
const StopWithin = 500 * time.Millisecond

// askingTakes is kept for a lease to be asked for and granted, through a quorum.
const askingTakes = 100 * time.Millisecond

// stopNeeds is how much of a lease must be left when a move may stop its guest.
func (t Timing) stopNeeds(budgetMs int) time.Duration {
	return time.Duration(budgetMs)*time.Millisecond + max(StopWithin, t.PetInterval)
}

// CoversStop says why no move of a guest with that budget could be let stop it: not
// even a lease that was granted just now lasts for it.
func (t Timing) CoversStop(budgetMs int) error {
	need := t.stopNeeds(budgetMs) + askingTakes
	if need <= t.Lease {
		return nil
	}
	most := budgetMs - int((need-t.Lease+time.Millisecond-1)/time.Millisecond)
	return fmt.Errorf("a budget of %d ms is too long for a lease of %v, which must cover the whole stop: timing.lease_ms: %d, or a budget_ms of at most %d, would do",
		budgetMs, t.Lease, need/time.Millisecond, most)
}

// Validate checks the inequalities that the waiting period relies on. The
// error lists every one that does not hold.
func (t Timing) Validate() error {
	var bad []string
	must := func(ok bool, format string, args ...any) {
		if !ok {
			bad = append(bad, fmt.Sprintf(format, args...))
		}
	}
	must(t.Lease > 0 && t.PetInterval > 0 && t.WatchdogTimeout > 0, "lease, petting interval and watchdog timeout must be above 0")
	must(t.LeaderLease >= 0 && t.ResetTime >= 0 && t.PrepareTimeout >= 0, "no time may be negative")
	must(t.Lease >= 4*t.PetInterval, "lease %v must be at least four petting intervals of %v: requests go out on the same tick, and two of them may be lost", t.Lease, t.PetInterval)
	must(t.WatchdogTimeout >= 2*t.PetInterval, "watchdog timeout %v must be at least two petting intervals of %v, or a late tick resets the host", t.WatchdogTimeout, t.PetInterval)
	must(t.DriftPPM >= 0 && t.DriftPPM <= 100_000, "clock drift %d ppm must be within 0 to 100000", t.DriftPPM)
	must(t.RetryMin > 0 && t.RetryMax >= t.RetryMin, "back-off %v to %v must be above 0 and ascending", t.RetryMin, t.RetryMax)
	must(t.undrifted() < time.Hour, "the waiting period must be below one hour")
	if len(bad) == 0 {
		return nil
	}
	return errors.New("timing: " + strings.Join(bad, "; ") + ": correct the timing section of the configuration")
}

// backOff is the pause before repetition number tries (from 1).
func (t Timing) backOff(tries int) time.Duration {
	d := t.RetryMin
	for i := 1; i < tries && d < t.RetryMax; i++ {
		d *= 2
	}
	return min(d, t.RetryMax)
}

// askAgain is the pause before an unanswered request for a lease is repeated: the tick before a twelfth
// of the lease is over. So six or seven are open at once, however long the lease: more of them keep a slow
// leader slow.
func (t Timing) askAgain(lease time.Duration) time.Duration { return max(0, lease/12-t.PetInterval/2) }
