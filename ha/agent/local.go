package agent

import (
	"fmt"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// reconcile brings the instances on this host in line with the cluster state. It reads the cluster state, the lease
// and the observed instances. It emits starts, kills, resumes and proposals.
func (s *step) reconcile() {
	for _, c := range s.local.instances {
		if s.killFailed(c) {
			continue
		}
		if why := s.killReason(c); why != "" {
			s.emitThrottled(KillGuest{Guest: c.Guest, Epoch: c.Epoch, Why: why})
		}
	}
	if !s.local.seen {
		return
	}
	if s.caughtUp() {
		s.log.inherited = false
		s.keepClaims()
	}
	s.dropGivenUp()
	s.useClaims()
	if !s.caughtUp() {
		return
	}
	for _, c := range s.local.instances {
		s.followPolicy(c)
		s.adopt(c)
	}
	s.endStrayMigrations()
	for _, name := range sortedKeys(s.state.Guests) {
		g := s.state.Guests[name]
		s.forgetForeignEpochs(g)
		s.keepStandby(g)
		m, moving := s.state.Moves[name]
		switch {
		case moving && m.From == s.cfg.Self:
			s.source(g, m)
		case moving && m.To == s.cfg.Self:
			s.destination(g, m)
		case g.Owner == s.cfg.Self && g.WantRunning:
			s.owner(g)
		default:
			s.leave(g, "the guest is no longer meant to run on this host")
		}
	}
}

// killReason returns the reason why instance c must be killed, or "" if it may stay.
func (s *step) killReason(c Observed) string {
	if s.lease.lapsed && !c.RunsIsolated {
		return "the host's lease expired"
	}
	if epoch := s.local.guests.get(c.Guest).givenUp; epoch != 0 && c.Epoch <= epoch {
		return "the guest sends from two places, and the cluster has given up this instance"
	}
	if !s.caughtUp() {
		return s.outdatedKillReason(c)
	}
	g, known := s.state.Guests[c.Guest]
	switch {
	case !known:
		return "no such guest in this site"
	case s.state.IsStandby(c.Guest, c.Epoch) && c.Status != Running:
		return ""
	case g.MayRun[s.cfg.Self] != c.Epoch:
		return fmt.Sprintf("the cluster state does not allow this instance (epoch %d) on this host", c.Epoch)
	}
	m, moving := s.state.Moves[c.Guest]
	switch {
	case moving && m.To == s.cfg.Self && c.Epoch == m.Epoch:
		return s.incomingKillReason(c, g, m)
	case moving && m.From == s.cfg.Self && c.Epoch == g.Instance:
		return ""
	case g.Owner != s.cfg.Self || c.Epoch != g.Instance:
		return "another instance of the guest has replaced this instance"
	case s.haltedByLostCommand(g, c):
		return "a move that was lost in the recovery of the cluster has left the instance halted"
	}
	return s.requestedKillReason(g, c)
}

// outdatedKillReason is like killReason for a host whose cluster state may be outdated.
func (s *step) outdatedKillReason(c Observed) string {
	if why := s.rivalKillReason(c); why != "" {
		return why
	}
	switch {
	case s.revoked(c):
		return fmt.Sprintf("the cluster state does not allow this instance (epoch %d) on this host", c.Epoch)
	case s.abandonsInherited():
		return "the site has a new Raft log, which has not confirmed this instance"
	}
	return ""
}

// owner handles a guest that should run on this host and is not being moved.
func (s *step) owner(g replicated.Guest) {
	unreported := s.reportFault(g)
	if c, there := s.observed(g.Name, g.Instance); there {
		s.resumeAfterMove(g, c)
		return
	}
	if s.anyInstance(g.Name) || g.MayRun[s.cfg.Self] != g.Instance {
		return // an old instance is being killed, or the new instance is being started
	}
	if s.leadsUnleased() {
		s.leave(g, "the host is the leader but has had no lease for too long; check its watchdog")
		return
	}
	// Create at most one instance per epoch, and never for a command that a previous daemon on this host may
	// already have acted on.
	if g.InstanceIndex > s.lease.bootIndex && s.local.guests.get(g.Name).used < g.Instance && g.Ended() == "" {
		s.start(g)
		return
	}
	if !unreported { // the fault determines the cause of the restart
		s.restart(g)
	}
}

func (s *step) start(g replicated.Guest) {
	if !s.mayStart(s.now) {
		return
	}
	t := &s.local.guests.edit(g.Name).tries
	if s.now-t.last > s.cfg.Timing.RetryMax || !g.StartCause.Unplanned() && t.failedEpoch == 0 {
		t.count = 0 // only failures in quick succession increase the back-off
	}
	t.count, t.last, t.failedEpoch = t.count+1, s.now, 0
	s.useEpoch(g.Name, g.Instance)
	s.local.guests.edit(g.Name).starting = start{epoch: g.Instance}
	s.emit(StartGuest{Guest: g.Name, Epoch: g.Instance, NotAfter: s.guardedUntil()})
}

// restart proposes a new instance on this host. If the guest keeps crashing, it backs off first; a requested restart
// is never delayed. A draining host gives the guest up instead, if another server can start it.
func (s *step) restart(g replicated.Guest) {
	if refusal := s.state.CanRestart(g); refusal != nil {
		s.leave(g, "the instance has exited and cannot be restarted on this host: "+refusal.Text)
		return
	}
	t := s.local.guests.get(g.Name).tries
	neverRan := t.neverRan == g.Instance
	if neverRan && t.diskFault != nil && t.diskFault.Kind != replicated.ImageIOError {
		s.leaveUnfit(g, t.why)
		return
	}
	crashed := s.state.NextStartCause(g, s.cfg.Self).Unplanned()
	if crashed && t.count > 1 && s.now-t.last < s.cfg.Timing.backOff(t.count-1) {
		return
	}
	if !s.mayStart(s.now) || !s.state.Site.Settled() {
		return
	}
	if t.failed >= startsBeforeLeaving && (g.DiskHost == "" || neverRan && g.DisksAllowAnotherHost()) {
		s.leaveUnfit(g, t.why)
		return
	}
	retry, reason := t.failedEpoch == g.Instance, "its previous instance on this host has ended"
	if retry {
		reason = replicated.Clip("its previous start on this host has failed: " + t.why)
	}
	s.propose(key("restart", g.Name, g.Epoch), replicated.Command{Assign: &replicated.Assign{
		Guest:    g.Name,
		To:       s.cfg.Self,
		Epoch:    g.Epoch,
		Reason:   reason,
		Retry:    retry,
		NeverRan: neverRan && !s.Claims(g.Name), // with a claim, the instance could run before this is committed
	}})
}

// startsBeforeLeaving is the number of failed starts after which a host releases a guest. Another host may have what
// this host lacks, such as a disk path or a network.
const startsBeforeLeaving = 3

func (s *step) leaveUnfit(g replicated.Guest, why string) {
	s.reportStopped(g, replicated.ReportStopped{Reason: "it could not be started here: " + why, StartFailed: true})
}

// leave reports to the cluster that this host has no instance of g and will not create one. The report is delayed while
// the guest has a process here, or while the host still has stored permission to start the guest without a quorum.
func (s *step) leave(g replicated.Guest, why string) {
	s.reportStopped(g, replicated.ReportStopped{Reason: why})
}

func (s *step) reportStopped(g replicated.Guest, c replicated.ReportStopped) {
	tag, may := g.MayRun[s.cfg.Self]
	if !may || s.anyInstance(g.Name) || !s.withdrawClaim(g.Name) {
		return
	}
	// Only from here on is the instance given up for good. While the claim was being withdrawn, the cluster state could
	// change so that this host starts the instance after all, and that instance needs a claim.
	s.release(g.Name, tag)
	s.useEpoch(g.Name, tag)
	if s.awaitsSave(g.Name) {
		return
	}
	if t := s.local.guests.get(g.Name).tries; t.neverRan == tag {
		c.NeverRan, c.DiskFault = true, t.diskFault
	}
	c.Host, c.Guest, c.Epoch, c.Reason = s.cfg.Self, g.Name, tag, replicated.Clip(c.Reason)
	s.propose(key("stopped", g.Name, tag), replicated.Command{ReportStopped: new(c)})
}

// abortedMove returns the guest's last move if that move may have left its instance halted on this host.
func (s *step) abortedMove(g replicated.Guest) (replicated.Move, bool) {
	m, ok := s.state.FindMove(g.LastMove)
	return m, ok && m.From == s.cfg.Self && m.Outcome != plan.Moved
}

// resumeAfterMove resumes an instance that a finished move left paused on this host. The caller has checked that the
// cluster state names this instance as the one to run, and that no later move has started a migrator.
func (s *step) resumeAfterMove(g replicated.Guest, c Observed) {
	if m, ok := s.abortedMove(g); ok && c.Status == Paused && !s.migrationAlive(m.ID) && s.mayStart(s.now) {
		s.resume(g, m)
	}
}

// resumeTimeout is the timeout for one attempt to resume a source instance. Measured attempts took 1 to 18 ms.
const resumeTimeout = repeatInterval

// resume emits a ResumeSource action, at most one at a time. See resuming.
func (s *step) resume(g replicated.Guest, m replicated.Move) {
	end := s.now + resumeTimeout
	if c, _ := s.observed(g.Name, g.Instance); !c.RunsIsolated {
		end = min(end, s.lease.until)
	}
	s.emitThrottled(ResumeSource{Guest: g.Name, Epoch: g.Instance, Move: m.ID, NotAfter: end})
}

// resuming reports whether an attempt to resume the instance of g may still be in progress. No move may start
// meanwhile, because a late QMP `cont` would resume the guest here even after the move has handed it to the
// destination.
func (s *step) resuming(g replicated.Guest) bool {
	at, ok := s.sent[ResumeSource{Guest: g.Name, Epoch: g.Instance}.Key()]
	return ok && s.now <= at+resumeTimeout
}
