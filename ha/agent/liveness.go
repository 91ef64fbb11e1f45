package agent

import (
	"fmt"
	"time"

	"bumpless/ha/replicated"
)

// This file decides when an instance that is alive but no longer works is killed. The guest is then started again
// like one that has crashed.

// SilenceObserved reports that a local instance gives no sign of life. The daemon repeats it at least twice a second
// while the silence lasts.
type SilenceObserved struct {
	Guest string
	Epoch uint64
	At    time.Duration // time of the observation
	// Detail describes the silence to operators.
	Detail string
	// Quiet is for how long the guest has been silent with no possible cause outside the guest. It excludes any time in
	// which the daemon, the network, the guest's inputs or a test could have caused the silence.
	Quiet time.Duration
	// RestartAfter is the silence after which the guest's definition asks for a restart, or 0 for never.
	RestartAfter time.Duration
	// Booting is true if the instance may still be booting.
	Booting bool
}

// GuestWatchdogExpired reports that the watchdog device of a local instance has expired.
type GuestWatchdogExpired struct {
	Guest string
	Epoch uint64
}

func (SilenceObserved) event()      {}
func (GuestWatchdogExpired) event() {}

// LocalFault is the latest fault of a guest on this host.
type LocalFault struct {
	replicated.Fault
	// At is when the fault was last observed.
	At     time.Duration
	detail string
}

// liveness is what this host remembers about the failures of one guest.
type liveness struct {
	epoch    uint64 // epoch and pid identify the instance that the next four fields describe
	pid      int
	gone     bool          // the instance has ended
	answered Status        // the instance's last status other than Unclear
	calm     time.Duration // since when nothing but the instance itself could have made it silent
	doomed   bool          // the instance is being killed because of a fault

	fault LocalFault
	// kills counts the instances that were killed because of a fault, each soon after the one before.
	kills    int
	killedAt time.Duration
}

const (
	// silenceValidity is how long after its observation a silence may lead to a kill.
	silenceValidity = time.Second
	// faultGap is how long a guest must not have been silent before its next silence is recorded as a new event.
	faultGap = 10 * time.Second
	// The first failed instance is killed at once. The second is killed no sooner than minKillInterval after the
	// first, and the interval doubles up to maxKillInterval. After killMemory without a kill, the count starts over.
	minKillInterval = 5 * time.Second
	maxKillInterval = 10 * time.Minute
	killMemory      = time.Hour
)

// watchLiveness updates the record of instance c, and marks c to be killed if it has panicked.
func (s *step) watchLiveness(c Observed) {
	l, known := s.local.liveness[c.Guest]
	if !known || l.gone || l.epoch != c.Epoch || l.pid != c.PID {
		l.epoch, l.pid, l.gone, l.answered, l.calm, l.doomed = c.Epoch, c.PID, false, Running, s.now, false
		l.fault.Replaced = l.fault.Epoch == c.Epoch
	}
	if c.Status != Unclear {
		l.answered = c.Status
	}
	g := s.state.Guests[c.Guest]
	_, moving := s.state.Moves[c.Guest]
	current := g.Instance == c.Epoch
	ending := current && g.Ended() != ""
	if l.answered != Running || moving || ending || current && g.Paused() {
		l.calm = s.now
	}
	if c.Status == Panicked && !l.doomed {
		l.note(s.now, replicated.FaultPanic, "")
		if moving || ending || l.mayKill(s.now) { // a move or a stop must not wait for a dead guest
			l.doom(s.now)
		}
	}
	s.local.liveness[c.Guest] = l
}

// noteGone records which instances have ended. A Xen domain has no process ID that would distinguish it from the next
// one with the same epoch.
func (s *step) noteGone() {
	for guest, l := range s.local.liveness {
		if _, there := s.observed(guest, l.epoch); !there {
			l.gone = true
			s.local.liveness[guest] = l
		}
	}
}

func (s *step) silenceObserved(e SilenceObserved) {
	c, there := s.observed(e.Guest, e.Epoch)
	if !there {
		return
	}
	s.watchLiveness(c)
	l := s.local.liveness[e.Guest]
	if l.doomed || l.calm >= e.At || e.Booting {
		return
	}
	quiet := min(e.Quiet, e.At-l.calm)
	hung := e.RestartAfter > 0 && quiet >= e.RestartAfter && s.now-e.At <= silenceValidity
	// A silent guest is kept unless this host can replace it, because it may still recover.
	if hung && l.mayKill(s.now) && (s.mayStart(s.now) || s.now < s.mayStartAloneUntil(e.Guest)) {
		l.note(s.now, replicated.FaultHung, fmt.Sprintf("no sign of life for %.1f s", quiet.Seconds()))
		l.doom(s.now)
	} else {
		l.note(s.now, replicated.FaultSilent, e.Detail)
	}
	s.local.liveness[e.Guest] = l
}

func (s *step) guestWatchdogExpired(e GuestWatchdogExpired) {
	if l, known := s.local.liveness[e.Guest]; known && l.epoch == e.Epoch && !l.doomed {
		l.fault = LocalFault{} // each expiry is an event
		l.note(s.now, replicated.FaultWatchdog, "")
		s.local.liveness[e.Guest] = l
	}
}

// note records a fault of the current instance. A fault that continues keeps its ID.
func (l *liveness) note(now time.Duration, kind replicated.FaultKind, detail string) {
	same := l.fault.Epoch == l.epoch && !l.fault.Replaced && now-l.fault.At < faultGap
	switch {
	case same && l.fault.Kind == kind:
		l.fault.At = now
	case same && l.fault.Kind == replicated.FaultWatchdog && !kind.Fatal():
		// Do not record the silence as a separate fault: the expiry of the guest's watchdog explains it.
	default:
		l.fault = LocalFault{replicated.Fault{Epoch: l.epoch, Kind: kind, ID: now.Milliseconds()}, now, detail}
	}
}

// mayKill reports whether the rate limit allows another kill.
func (l *liveness) mayKill(now time.Duration) bool {
	return l.kills == 0 || now-l.killedAt >= min(maxKillInterval, minKillInterval<<min(l.kills-1, 10))
}

func (l *liveness) doom(now time.Duration) {
	if now-l.killedAt > killMemory {
		l.kills = 0
	}
	l.doomed, l.kills, l.killedAt = true, l.kills+1, now
}

// killFailed kills instance c if it has a fatal fault, and reports whether it has.
func (s *step) killFailed(c Observed) bool {
	s.watchLiveness(c)
	l := s.local.liveness[c.Guest]
	if l.doomed {
		why := "the guest has failed: " + string(l.fault.Kind)
		s.emitThrottled(KillGuest{Guest: c.Guest, Epoch: c.Epoch, Why: why, Fault: l.fault.Kind})
	}
	return l.doomed
}

// reportFault proposes the latest fault of g, which this host owns, and reports whether the cluster state lacks it.
func (s *step) reportFault(g replicated.Guest) bool {
	f := s.local.liveness[g.Name].fault
	if f.Kind == "" || !g.LacksFault(f.Fault) {
		return false
	}
	report := replicated.ReportFault{Guest: g.Name, Fault: f.Fault, Detail: replicated.Clip(f.detail)}
	s.propose(key("fault-"+string(f.Kind), g.Name, f.Epoch), replicated.Command{ReportFault: &report})
	return true
}

// Faults returns the latest fault of each guest that has had one on this host, by guest.
func (a Agent) Faults() map[string]LocalFault {
	faults := map[string]LocalFault{}
	for guest, l := range a.local.liveness {
		if l.fault.Kind != "" {
			faults[guest] = l.fault
		}
	}
	return faults
}
