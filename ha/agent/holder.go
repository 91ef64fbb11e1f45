package agent

import (
	"slices"
	"time"
)

// Permit passes the end time of this host's lease to the watchdog holder, the process that pets the watchdog. The
// agent emits a Permit on every tick and whenever the values change. The daemon responds with WatchdogPetted when
// Verdict.Guards or the watchdog's timeout changes.
type Permit struct {
	// Until is the end of the lease, or 0 if this daemon has had none.
	Until time.Duration `json:"until_ns"`
	// KillAt is the end of the grace period after the lease. Instances that need a lease are killed then.
	KillAt time.Duration `json:"kill_at_ns"`
	// Timeout is the timeout to set on the watchdog. MaxTimeout is the longest watchdog timeout that the leader has
	// allowed with this lease.
	Timeout    time.Duration `json:"timeout_ns"`
	MaxTimeout time.Duration `json:"max_timeout_ns"`
	// PetInterval is the longest allowed time between two pets (keep-alive writes) of the watchdog.
	PetInterval time.Duration `json:"pet_interval_ns"`
}

// Key implements Action.
func (Permit) Key() string { return "watchdog" }

// Permit returns the permission to pet the watchdog that the agent emits on its next tick, unless the lease changes.
func (a Agent) Permit() Permit { return a.watchdog.permit }

// Merge returns whichever of p and next has the lease that ends later, so that a restarted daemon does not cut short
// the lease from before the restart. If next holds no valid lease at time now, it does not postpone KillAt: such a
// permit allows no pet, so the watchdog still expires at the time that followed from p.
func (p Permit) Merge(now time.Duration, next Permit) Permit {
	if next.Until < p.Until {
		return p
	}
	if next.Until <= now && p.KillAt != 0 {
		next.KillAt = min(p.KillAt, next.KillAt)
	}
	return next
}

// Scan is the result of one check for guest instances by the process that pets the watchdog. That process first tests
// the lock that the daemon holds while starting an instance, and then lists the host's instances.
type Scan struct {
	At time.Duration // when the scan began
	// Starting is true if the daemon was starting a guest, as shown by a lock. The daemon takes the lock before it
	// checks the deadline StartGuest.NotAfter, and releases the lock once the instance exists.
	Starting  bool
	Instances []Observed // only Guest, Epoch and RunsIsolated are set
}

// Holder is the state of the process that pets the watchdog and outlives the daemon. It is a value, like Agent.
//
// The holder pets in two cases only:
//
//  1. The lease is valid and covers the watchdog's timeout.
//  2. A scan that began after the end of the lease found no start in progress and no instance that needs a lease.
//
// The second case lasts until the next lease. The agent starts an instance, or accepts that one needs a lease, only
// before a time that the holder has confirmed (Verdict.Guards), and that time is never after the lease that the holder
// knows. So the last pet before a reset is no later than the end of the lease, as Timing.FailoverDelay assumes.
type Holder struct {
	Permit Permit
	// Timeout is the timeout that the watchdog runs with, or 0 if it is unknown.
	Timeout time.Duration

	connected bool          // a daemon is connected
	renewedAt time.Duration // when the daemon last sent its lease status (a Permit)
	patience  time.Duration // how long the daemon may go without sending its lease status
	scan      Scan          // the last scan
	// clearAt is the start time of the last process scan that found neither a guest being started nor a guest that
	// needs a lease. It is 0 if a later scan found either.
	clearAt time.Duration
}

// Renew returns the state of the watchdog holder process after the daemon has sent it the lease status (a Permit) at
// time now.
func (h Holder) Renew(now time.Duration, p Permit) Holder {
	h.Permit, h.connected, h.renewedAt, h.patience = h.Permit.Merge(now, p), true, now, p.Timeout
	return h
}

// Disconnect returns the state of the watchdog holder process after the daemon has exited or was killed.
func (h Holder) Disconnect() Holder {
	h.connected = false
	return h
}

// Scanned returns the state of the watchdog holder process after it has listed the host's guest instances. A listing
// that fails changes nothing.
func (h Holder) Scanned(s Scan) Holder {
	h.scan = s
	if len(h.bound()) > 0 {
		h.clearAt = 0
	} else if !s.Starting {
		h.clearAt = s.At
	}
	return h
}

// bound returns those guest instances from the last process scan that may run only while the host has a lease.
func (h Holder) bound() []Observed {
	return slices.DeleteFunc(slices.Clone(h.scan.Instances), func(c Observed) bool { return c.RunsIsolated })
}

// Verdict is what the process that holds the watchdog must do now.
type Verdict struct {
	// Arm allows the caller to open the watchdog device and set its timeout to Permit.Timeout. Both steps also pet the
	// watchdog. Afterwards the caller updates Holder.Timeout and calls Decide again.
	Arm bool
	// Pet is true if the watchdog may be petted now. If Pet is false, Why is the reason.
	Pet bool
	Why string
	// Guards is the end time of the lease that allows the watchdog to be petted now, or 0 if it is petted without a
	// lease. The daemon reports this time to the agent as WatchdogPetted.NotAfter.
	Guards time.Duration
	// Scan asks for a new listing of the host's instances, unless one is in progress.
	Scan bool
	// Kill lists the instances to kill.
	Kill []Observed
	// KillDaemon is the reason to kill the daemon, or "". The daemon's supervisor restarts it.
	KillDaemon string
	// Idle is true if the host has no daemon, no lease and no instance, so that the watchdog may be disarmed.
	Idle bool
	// Next is the longest time until the next call of Decide.
	Next time.Duration
}

// Decide returns what the process that holds the watchdog must do at time now. The watchdog is not petted during the
// grace period after the lease, so half of the watchdog's timeout remains for killing the guest instances. A responsive
// daemon is given one eighth of the timeout to kill the instances first, because the daemon also releases their disks
// and network cards.
func (h Holder) Decide(now time.Duration) Verdict {
	p := h.Permit
	v := Verdict{Next: min(p.PetInterval/2, p.Timeout/16)}
	if h.Timeout > 0 {
		v.Next = min(v.Next, h.Timeout/4)
	}
	if h.connected && now-h.renewedAt > h.patience {
		v.KillDaemon = "it has not responded for " + h.patience.String()
	}
	switch {
	case now <= p.Until && h.Timeout > p.MaxTimeout:
		v.Arm, v.Why = true, "its timeout is "+h.Timeout.String()+", but the site allows only "+p.MaxTimeout.String()
	case now <= p.Until:
		v.Arm, v.Pet, v.Guards = true, true, p.Until
		// petting the watchdog just before the lease ends leaves more time to kill the guests before a reset
		if last := p.Until - now - v.Next/16; last > v.Next/16 {
			v.Next = min(v.Next, last)
		}
	case h.clearAt > p.Until:
		v.Arm, v.Pet, v.Scan = true, true, true
		v.Idle = !h.connected && len(h.scan.Instances) == 0
	case h.scan.At <= p.Until:
		v.Scan, v.Why = true, "the host may not run guests, and its guests have not been listed yet"
	default:
		v.Scan, v.Why = true, "the host may not run guests, and some have not stopped yet"
		var turn time.Duration
		if h.connected && now-h.renewedAt <= h.patience/2 {
			turn = p.Timeout / 8
		}
		if now >= p.KillAt-v.Next {
			v.Next /= 4
		}
		if now >= p.KillAt+turn {
			v.Kill = h.bound()
			if h.connected && h.scan.Starting {
				v.KillDaemon = "it is still starting a guest, and the lease has ended"
			}
		}
	}
	return v
}
