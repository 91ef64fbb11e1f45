// Package watchdog decides whether to pet a host's hardware watchdog. It does no I/O and reads no clock.
//
//	            first pet                    no pet for the timeout
//	(disarmed) -----------> armed, petted ---------------------------> reset
//
// The watchdog is the fence of last resort: a host that has lost the right to run guests and cannot stop them must
// be reset. So the daemon pets only while it has a recent, unexpired permit, and while every component that could
// hang has sent a recent heartbeat. The watchdog stays armed when the daemon exits.
package watchdog

import (
	"fmt"
	"slices"
	"time"
)

// Permit is the latest decision of the daemon's main loop on whether the watchdog may be petted.
type Permit struct {
	Pet bool
	// NotAfter is when the host's right to run guests expires, on the same clock as At. 0 means no limit.
	NotAfter time.Duration
	Why      string        // the reason if Pet is false
	At       time.Duration // when the decision was made
	// Timeout is the timeout to set on the device. A device that runs with a different timeout is petted only if
	// that timeout is at most MaxTimeout. A MaxTimeout of 0 means no limit.
	Timeout, MaxTimeout time.Duration
	// Done, if not nil, is called after each pet with the device's actual timeout.
	Done func(timeout time.Duration)
}

// Policy sets how recent a permit and the components' heartbeats must be for the watchdog to be petted.
type Policy struct {
	// PermitAge is the maximum age of a permit. An older permit means that the main loop hangs.
	PermitAge time.Duration
	// BeatAge is the maximum time since the last heartbeat, for each component of the daemon.
	BeatAge map[string]time.Duration
}

// Decision is the result of Decide: whether to pet the watchdog and, if not, the reason.
type Decision struct {
	Pet bool
	Why string
}

// Decide returns whether to pet at time now, given the latest permit and each component's last heartbeat.
func (p Policy) Decide(now time.Duration, o Permit, beats map[string]time.Duration) Decision {
	switch {
	case !o.Pet:
		return Decision{Why: o.Why}
	case o.NotAfter != 0 && now > o.NotAfter:
		return Decision{Why: "this host's right to run guests has ended"}
	case now-o.At > p.PermitAge:
		return Decision{Why: fmt.Sprintf("the daemon's main loop hangs: it has made no decision for %v", now-o.At)}
	}
	var parts []string
	for part := range p.BeatAge {
		parts = append(parts, part)
	}
	slices.Sort(parts) // so that the same component is reported each time if several hang
	for _, part := range parts {
		if age := now - beats[part]; age > p.BeatAge[part] {
			return Decision{Why: fmt.Sprintf("daemon component %s has sent no heartbeat for %v", part, age)}
		}
	}
	return Decision{Pet: true}
}
