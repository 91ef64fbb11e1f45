package agent

import (
	"fmt"
	"time"

	"bumpless/ha/replicated"
)

// This file decides when an instance that is alive but no longer works is killed. The guest is then started again
// like a guest that has crashed.

// SilenceObserved reports that a local instance gives no sign of life. The daemon repeats it at least twice a second
// while the silence lasts.
type SilenceObserved struct {
	Guest string
	Epoch uint64
	At    time.Duration // time of the observation
	// Detail describes the silence to operators.
	Detail string
	// Quiet is how long the guest has sent nothing through its own fault. It excludes any time in which the daemon, the
	// network, the guest's inputs or a test could have caused the silence.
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
	calm     time.Duration // since when the instance has had no excuse for being silent, such as a move
	doomed   bool          // the instance is being killed because of a fault

	fault LocalFault
	// kills counts how many instances of this guest were killed in quick succession because of a fault.
	kills    int
	killedAt time.Duration
}

const (
	// silenceValidity is the maximum age of a report that a guest is silent. An older report does not get the guest
	// killed.
	silenceValidity = time.Second
	// faultGap is how long a guest must show signs of life again before a further silence is recorded as a new event.
	faultGap = 10 * time.Second
	// These constants limit how often a hung or panicked guest is killed. The first kill happens at once, and the
	// second no sooner than minKillInterval later. The interval then doubles up to maxKillInterval, and is reset after
	// killMemory without a kill.
	minKillInterval = 5 * time.Second
	maxKillInterval = 10 * time.Minute
	killMemory      = time.Hour
)

// watchLiveness updates what this host knows about instance c, and marks c to be killed if it has panicked.
func (s *step) watchLiveness(c Observed) {
	l := &s.local.guests.edit(c.Guest).liveness
	if l.gone || l.epoch != c.Epoch || l.pid != c.PID {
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
	if l.answered != Running || moving || ending {
		l.calm = s.now
	}
	if s.revoked(c) { // for example the halted source of a finished move, which is killed anyway
		l.calm = s.now
	}
	if c.Status == Panicked && !l.doomed {
		l.note(s.now, replicated.FaultPanic, "")
		if moving || ending || l.mayKill(s.now) { // a move or a stop must not wait for a dead guest
			l.doom(s.now)
		}
	}
}

// noteGone records which guest instances have ended. This is needed for Xen, where no process ID distinguishes an
// instance from a restarted instance with the same instance number (epoch).
func (s *step) noteGone() {
	for guest, g := range s.local.guests {
		if _, there := s.observed(guest, g.liveness.epoch); !there {
			g.liveness.gone = true
		}
	}
}

func (s *step) silenceObserved(e SilenceObserved) {
	c, there := s.observed(e.Guest, e.Epoch)
	if !there {
		return
	}
	s.watchLiveness(c)
	l := &s.local.guests.edit(e.Guest).liveness
	if l.doomed || l.calm >= e.At || e.Booting {
		return
	}
	quiet := min(e.Quiet, e.At-l.calm)
	hung := e.RestartAfter > 0 && quiet >= e.RestartAfter && s.now-e.At <= silenceValidity
	// Kill a silent guest only if this host can start it again. Otherwise leave it running, because it may recover.
	if hung && l.mayKill(s.now) && (s.mayStart(s.now) || s.now < s.mayStartAloneUntil(e.Guest)) {
		l.note(s.now, replicated.FaultHung, fmt.Sprintf("no sign of life for %.1f s", quiet.Seconds()))
		l.doom(s.now)
	} else {
		l.note(s.now, replicated.FaultSilent, e.Detail)
	}
}

func (s *step) guestWatchdogExpired(e GuestWatchdogExpired) {
	if l := &s.local.guests.edit(e.Guest).liveness; l.epoch == e.Epoch && !l.doomed {
		l.fault = LocalFault{} // record every expiry of the guest's watchdog as a separate event
		l.note(s.now, replicated.FaultWatchdog, "")
	}
}

// noteLeaseKill records that an instance is killed, or was killed, because this host has lost its lease.
func (s *step) noteLeaseKill(guest string, epoch uint64) {
	if c, there := s.observed(guest, epoch); there {
		s.watchLiveness(c)
	}
	l := &s.local.guests.edit(guest).liveness
	if l.epoch < epoch { // this daemon has never seen the instance
		l.epoch, l.gone, l.calm, l.doomed = epoch, true, s.now, false
	}
	if l.epoch == epoch && !l.doomed {
		l.note(s.now, replicated.FaultLease, "")
	}
}

// note records a fault of the current instance. A fault that continues keeps its ID.
func (l *liveness) note(now time.Duration, kind replicated.FaultKind, detail string) {
	same := l.fault.Epoch == l.epoch && !l.fault.Replaced && now-l.fault.At < faultGap
	switch {
	case same && l.fault.Kind == kind:
		l.fault.At = now
	case same && l.fault.Kind == replicated.FaultLease:
		// The instance is being killed, so a later fault is not the cause of its end.
	case same && l.fault.Kind == replicated.FaultWatchdog && !kind.Fatal():
		// Do not record the silence as a separate fault: the expiry of the guest's watchdog explains it.
	default:
		l.fault = LocalFault{replicated.Fault{Epoch: l.epoch, Kind: kind, ID: now.Milliseconds()}, now, detail}
	}
}

// mayKill reports whether enough time has passed since the last kill of this guest to kill it again for a fault.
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
	l := s.local.guests.get(c.Guest).liveness
	if l.doomed {
		why := "the guest has failed: " + string(l.fault.Kind)
		s.emitThrottled(KillGuest{Guest: c.Guest, Epoch: c.Epoch, Why: why, Fault: l.fault.Kind})
	}
	return l.doomed
}

// reportFault proposes a Raft command that records the latest fault of g, a guest of this host. It reports whether the
// cluster state still lacks that fault.
func (s *step) reportFault(g replicated.Guest) bool {
	f := s.local.guests.get(g.Name).liveness.fault
	if f.Kind == "" || !g.LacksFault(f.Fault) {
		return false
	}
	if f.Kind == replicated.FaultLease && !s.leased(s.now) {
		return false // the host probably has no quorum, and it cannot restart the guest yet
	}
	report := replicated.ReportFault{Guest: g.Name, Fault: f.Fault, Detail: replicated.Clip(f.detail)}
	s.propose(key("fault-"+string(f.Kind), g.Name, f.Epoch), replicated.Command{ReportFault: &report})
	return true
}

// Faults returns the latest fault of each guest that has had one on this host, by guest.
func (a Agent) Faults() map[string]LocalFault {
	faults := map[string]LocalFault{}
	for guest, g := range a.local.guests {
		if l := g.liveness; l.fault.Kind != "" {
			faults[guest] = l.fault
		}
	}
	return faults
}
