package agent

import (
	"slices"
	"time"
)

// Permit passes this host's lease to the holder, the process that pets the watchdog. The agent emits it on every tick
// and whenever it changes. The daemon responds with WatchdogPetted when Verdict.Guards or the device's timeout changes.
type Permit struct {
	// Until is the end of the lease, or 0 if this daemon has had none.
	Until time.Duration `json:"until_ns"`
	// KillAt is the end of the grace period after the lease. Instances that need a lease are killed then.
	KillAt time.Duration `json:"kill_at_ns"`
	// Timeout is the timeout to set on the watchdog. MaxTimeout is the longest watchdog timeout that the leader has
	// allowed with this lease.
	Timeout    time.Duration `json:"timeout_ns"`
	MaxTimeout time.Duration `json:"max_timeout_ns"`
	// PetInterval is the longest time between two pets.
	PetInterval time.Duration `json:"pet_interval_ns"`
}

// Key implements Action.
func (Permit) Key() string { return "watchdog" }

// Permit returns the permission to pet the watchdog that the agent emits on its next tick, unless the lease changes.
func (a Agent) Permit() Permit { return a.watchdog.permit }

// Merge returns whichever of the permits p and next has the later end of lease. A restarted daemon, which has no lease
// yet, therefore neither cuts short its predecessor's lease nor postpones the killing of instances after it.
func (p Permit) Merge(next Permit) Permit {
	if next.Until < p.Until {
		return p
	}
	if next.Until == 0 && p.KillAt != 0 {
		next.KillAt = min(p.KillAt, next.KillAt)
	}
	return next
}

// Scan is what the watchdog's holder process found on its host. The process first tests the lock that the daemon holds
// while it starts an instance, and then lists the instances.
type Scan struct {
	At time.Duration // when the scan began
	// Starting is true if the start lock was held. The daemon holds it from before it compares the clock with
	// StartGuest.NotAfter until the instance exists.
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
	renewedAt time.Duration // time of the daemon's last permit
	patience  time.Duration // how long the daemon may go without sending a permit
	scan      Scan          // the last scan
	// start of the last scan that found no start in progress and no instance that needs a lease; 0 if a later scan
	// found one
	clearAt time.Duration
}

// Renew returns the state after the daemon has sent a permit at time now.
func (h Holder) Renew(now time.Duration, p Permit) Holder {
	h.Permit, h.connected, h.renewedAt, h.patience = h.Permit.Merge(p), true, now, p.Timeout
	return h
}

// Disconnect returns the state after the daemon has exited or was killed.
func (h Holder) Disconnect() Holder {
	h.connected = false
	return h
}

// Scanned returns the state after a successful scan. A scan that fails changes nothing.
func (h Holder) Scanned(s Scan) Holder {
	h.scan = s
	if len(h.bound()) > 0 {
		h.clearAt = 0
	} else if !s.Starting {
		h.clearAt = s.At
	}
	return h
}

// bound returns the instances of the last scan that need a lease.
func (h Holder) bound() []Observed {
	return slices.DeleteFunc(slices.Clone(h.scan.Instances), func(c Observed) bool { return c.RunsIsolated })
}

// Verdict is what the process that holds the watchdog must do now.
type Verdict struct {
	// Arm allows opening the watchdog and setting Permit.Timeout, which both pet it. Afterwards the holder updates
	// Holder.Timeout and calls Decide again.
	Arm bool
	// Pet allows a pet. If it is false, Why is the reason.
	Pet bool
	Why string
	// Guards is the end of the lease under which the watchdog is petted this time, or 0 for a pet without a lease. The
	// daemon reports it as WatchdogPetted.NotAfter.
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
// grace period after the lease, which leaves half of its timeout for killing the instances. A responsive daemon gets
// the first eighth of the timeout to kill them itself, because it also releases their disks and network cards.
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
		v.Arm, v.Why = true, "its timeout is "+h.Timeout.String()+", but the lease covers only "+p.MaxTimeout.String()
	case now <= p.Until:
		v.Arm, v.Pet, v.Guards = true, true, p.Until
		if last := p.Until - now - v.Next/16; last > v.Next/16 { // a pet just before the end leaves more time to kill
			v.Next = min(v.Next, last)
		}
	case h.clearAt > p.Until:
		v.Arm, v.Pet, v.Scan = true, true, true
		v.Idle = !h.connected && len(h.scan.Instances) == 0
	case h.scan.At <= p.Until:
		v.Scan, v.Why = true, "the host has no lease, and its guests have not been listed yet"
	default:
		v.Scan, v.Why = true, "the host has no lease, and guests that need one have not stopped yet"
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
