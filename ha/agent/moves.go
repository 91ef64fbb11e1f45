package agent

import (
	"slices"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// This file holds this host's role as the source or the destination of a move. The package comment of replicated
// describes the phases of a move. Each side acts as follows:
//
//	source       preparing: ExpectMove; wait for the destination's replica, and then for at most Timing.PrepareLimit
//	             ready: RunMove, once, only if this daemon saw the move begin, and only after the claim is withdrawn
//	             process exited, not committed: ResumeSource, FinishMove
//	             process exited, committed, not moved: MoveInDoubt; wait for the cluster to decide
//	             cancelled, and the stop not yet allowed: AbortMove, FinishMove
//	destination  preparing: PrepareIncoming, once, when it has the guest's disks; DestinationReady
//	             instance runs or has run: FinishMove(moved)
//	             process exited, source gone or in doubt, and instance seen not running
//	             after that: KillGuest, then ReportStopped

// source advances move m on its source host.
func (s *step) source(g replicated.Guest, m replicated.Move) {
	p := s.local.moves.get(m.ID).process
	_, there := s.observed(g.Name, g.Instance)
	switch {
	case p.ended && p.result.Outcome == plan.Moved:
		s.finish(m, plan.Moved, p.result.Why)
	case !there && !s.anyInstance(g.Name) && !s.migrationAlive(m.ID):
		s.leave(g, "the source instance has exited")
	case m.Cancelled != "" && s.migrationAlive(m.ID) && !p.allowed:
		s.emitThrottled(AbortMove{Move: m.ID, Why: m.Cancelled})
	case m.Phase == replicated.InDoubt || s.migrationAlive(m.ID) && !p.standby || !there:
		// Wait for the result of the migrator, or for a change of the cluster state.
	case p.ended:
		s.sourceEnded(g, m, p)
	case m.Inherited(s.lease.bootIndex):
		// A previous daemon may have started a migrator. Terminate it and find out whether it handed the guest
		// over.
		s.emitThrottled(AbortMove{Move: m.ID, Why: "the daemon on the source host was restarted"})
	case m.Cancelled != "":
		s.abandon(m, plan.Refused, m.Cancelled)
	default:
		s.sourceBegin(g, m)
	}
}

func (s *step) sourceBegin(g replicated.Guest, m replicated.Move) {
	c, _ := s.observed(g.Name, g.Instance)
	if err := s.siteTiming().CoversStop(m.BudgetMs); err != nil { // refuse before any memory is transferred
		s.abandon(m, plan.Refused, err.Error())
		return
	}
	// This move may have begun before the guest has resumed from the previous move.
	s.resumeAfterMove(g, c)
	ready := m.Phase == replicated.Ready && !s.Claims(g.Name)
	warm := s.migrationAlive(m.ID)
	if ready && s.mayMigrate(g, m) {
		s.local.moves.edit(m.ID).process = migration{started: true, sends: g.Name}
		s.emit(RunMove{Move: m, Epoch: g.Instance, TakesOver: warm})
		return
	}
	if m.Phase == replicated.Preparing && c.Status == Running && !(warm && s.state.DisksReady(m)) {
		s.emitThrottled(ExpectMove{Move: m, Epoch: g.Instance})
	}
	if m.Phase == replicated.Preparing && c.Status == Running && !s.state.DisksReady(m) {
		// The daemon ends the move if the copy of the disks makes no progress.
		s.local.moves.edit(m.ID).seen = momentAt(s.now)
	}
	if s.now-s.local.moves.get(m.ID).seen.at > s.cfg.Timing.PrepareLimit() {
		why := "the source or the destination was not ready within " + s.cfg.Timing.PrepareLimit().String() +
			": see the log of host " + m.To
		if s.Claims(g.Name) {
			why = "host " + m.From + " cannot remove its claim to the guest from its state directory: check its disk"
		}
		s.abandon(m, plan.Failed, why)
	}
}

// mayMigrate reports whether the migrator of m, a move or a standby, may start to send the guest now.
func (s *step) mayMigrate(g replicated.Guest, m replicated.Move) bool {
	c, _ := s.observed(g.Name, g.Instance)
	return c.Status == Running && !s.resuming(g) && !s.sends(g.Name, m.ID) && s.mayStart(s.now)
}

// sends reports whether a migrator is sending the guest, apart from the process of the move named except. A
// hypervisor runs only one migration of a guest at a time.
func (s *step) sends(guest, except string) bool {
	for id, m := range s.local.moves {
		if m.process.sends == guest && !m.process.ended && id != except {
			return true
		}
	}
	return false
}

// abandon ends a move that RunMove has not started on the source. The decision is permanent: the FinishMove command may
// take effect at any time from now on, and a process that started later could hand the guest over in a move that has
// already finished.
func (s *step) abandon(m replicated.Move, outcome plan.Outcome, why string) {
	if s.migrationAlive(m.ID) { // the process of the move's standby, whose exit ends the move
		s.emitThrottled(AbortMove{Move: m.ID, Why: why})
		return
	}
	result := MoveResult{Move: m.ID, Outcome: outcome, Why: why}
	s.local.moves.edit(m.ID).process = migration{ended: true, endedAt: s.now, result: result}
	s.finish(m, outcome, why)
}

func (s *step) sourceEnded(g replicated.Guest, m replicated.Move, p migration) {
	if p.result.Committed {
		doubt := replicated.MoveInDoubt{ID: m.ID, Reason: replicated.Clip(p.result.Why)}
		s.propose("in-doubt/"+m.ID, replicated.Command{MoveInDoubt: &doubt})
		return
	}
	if c, _ := s.observed(g.Name, g.Instance); c.Status == Paused && s.mayContinue(g) {
		s.resume(g, m)
	}
	s.finish(m, p.result.Outcome, p.result.Why)
}

// destination advances move m on its destination host.
func (s *step) destination(g replicated.Guest, m replicated.Move) {
	p := s.local.moves.get(m.ID).process
	_, there := s.observed(g.Name, m.Epoch)
	switch {
	case s.local.guests.get(g.Name).ran == m.Epoch, p.ended && p.result.Outcome == plan.Moved:
		status := map[bool]string{true: " runs the guest", false: " ran the guest until the instance exited"}[there]
		s.finish(m, plan.Moved, "host "+m.To+status)
	case there && s.mustEnd(g, m) && (s.migrationAlive(m.ID) || !p.known()):
		s.emitThrottled(AbortMove{Move: m.ID, Why: "the destination instance is no longer needed"})
	case there:
		if len(p.addresses) > 0 && m.Phase == replicated.Preparing && s.mayStart(s.now) && s.state.DisksReady(m) {
			ready := replicated.DestinationReady{ID: m.ID, Addresses: p.addresses}
			s.propose("ready/"+m.ID, replicated.Command{DestinationReady: &ready})
		}
	case s.anyInstance(g.Name):
		// The incoming instance is being created, or an old instance is being killed.
	case m.Phase == replicated.Preparing && !m.Inherited(s.lease.bootIndex) &&
		s.local.guests.get(g.Name).used < m.Epoch &&
		s.sourceMayRun(g, m):
		s.prepare(g, m)
	case !s.migrationAlive(m.ID):
		s.reportStopped(g, replicated.ReportStopped{
			Reason:   "the destination instance never ran and no longer exists" + because(p.result.Why),
			NeverRan: !m.Inherited(s.lease.bootIndex), // an earlier daemon may have seen it run
		})
	default:
		s.emitThrottled(AbortMove{Move: m.ID, Why: "the destination instance has exited"})
	}
}

func (s *step) prepare(g replicated.Guest, m replicated.Move) {
	if !s.mayStart(s.now) || !s.state.DisksReady(m) {
		return
	}
	s.useEpoch(g.Name, m.Epoch)
	s.local.guests.edit(g.Name).starting = start{epoch: m.Epoch}
	s.local.moves.edit(m.ID).process = migration{started: true}
	s.emit(PrepareIncoming{Move: m, NotAfter: s.guardedUntil()})
}

// mustEnd reports whether the incoming instance of m must be discarded, unless it turns out to be running already.
func (s *step) mustEnd(g replicated.Guest, m replicated.Move) bool {
	p := s.local.moves.get(m.ID).process
	return !p.known() || p.ended || m.Phase == replicated.InDoubt || !s.sourceMayRun(g, m)
}

func (s *step) sourceMayRun(g replicated.Guest, m replicated.Move) bool {
	_, may := g.MayRun[m.From]
	return may
}

// incomingKillReason returns the reason why the destination instance of a move must be killed, or "". The instance must
// have been observed as not running after its migrator exited, because until then that process could still
// resume it.
func (s *step) incomingKillReason(c Observed, g replicated.Guest, m replicated.Move) string {
	p := s.local.moves.get(m.ID).process
	observedAfterExit := p.ended && p.endedAt <= s.local.seenAt
	if !s.mustEnd(g, m) || !observedAfterExit || p.result.Outcome == plan.Moved {
		return ""
	}
	if c.Status != Incoming && c.Status != Paused {
		return "" // the instance is running, or its status is unknown
	}
	return "the move ended before the destination instance ran" + because(p.result.Why)
}

// liveMigrations returns the IDs of the moves whose migrator has not exited, in ascending order.
func (s *step) liveMigrations() (ids []string) {
	for id, m := range s.local.moves {
		if m.process.alive() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// endStrayMigrations terminates the migrators whose move or standby has ended in the cluster state.
func (s *step) endStrayMigrations() {
	for _, id := range s.liveMigrations() {
		m, move := s.state.FindMove(id)
		if _, standby := s.state.FindStandby(id); !move && !standby {
			s.emitThrottled(AbortMove{Move: id, Why: "the standby has ended"})
		} else if m.Phase == replicated.Finished {
			s.emitThrottled(AbortMove{Move: id, Why: "the move has ended: " + string(m.Outcome)})
		}
	}
}

// moveResult records the exit of a migrator. If this host is the source and has not handed the guest over, it
// resumes the guest immediately, because the guest's blackout lasts until then.
func (s *step) moveResult(e MoveResult) {
	p := &s.local.moves.edit(e.Move).process
	if p.ended {
		return
	}
	p.started, p.ended, p.endedAt, p.result = true, true, s.now, e
	m, ok := s.state.FindMove(e.Move)
	if !ok || m.Phase == replicated.Finished || m.Phase == replicated.InDoubt || m.From != s.cfg.Self ||
		e.Committed || e.Outcome == plan.Moved || e.Outcome == plan.Refused {
		return
	}
	if g := s.state.Guests[m.Guest]; s.mayContinue(g) && g.Owner == s.cfg.Self {
		s.resume(g, m)
	}
}

// moveAsksToStop records that the source's migrator asks to stop the guest. mayStop responds to it.
func (s *step) moveAsksToStop(e MoveAsksToStop) {
	if !s.migrationAlive(e.Move) {
		s.emit(AbortMove{Move: e.Move, Why: notReady})
		return
	}
	p := &s.local.moves.edit(e.Move).process
	p.asks, p.asksAt = true, s.now
}

const notReady = "the move is not in the ready phase"

// answerStops responds to the migrators that are waiting for permission to stop their guests.
func (s *step) answerStops() {
	for _, id := range s.liveMigrations() {
		if p := &s.local.moves[id].process; p.asks && s.mayStop(id, p) {
			p.asks = false
		}
	}
}

// mayStop responds to a migrator that asks to stop the guest for the switchover, and reports whether it has
// responded. The stop is allowed only if the host's lease outlasts the guest's whole blackout budget, so that the lease
// cannot expire during the switchover. Otherwise mayStop requests a new lease, and the migrator keeps copying
// memory meanwhile.
func (s *step) mayStop(id string, p *migration) bool {
	m, ok := s.state.FindMove(id)
	_, may := s.state.Guests[m.Guest].MayRun[m.To]
	covered := s.leased(s.now) && s.lease.until-s.now >= s.lease.timing.stopNeeds(m.BudgetMs)
	switch {
	case !ok || m.Phase != replicated.Ready || m.From != s.cfg.Self || p.standby:
		s.emit(AbortMove{Move: id, Why: notReady})
	case !may:
		s.emit(AbortMove{Move: id, Why: "the destination has abandoned the move"})
	case m.Cancelled != "":
		s.emit(AbortMove{Move: id, Why: m.Cancelled})
	case !s.state.DisksReady(m):
		s.emit(AbortMove{Move: id, Why: "the replica of the guest's disks on host " + m.To + " is no longer in sync"})
	case covered && !s.lease.lapsed:
		p.allowed = true
		s.emit(AllowStop{Move: id})
	case !s.leased(s.now) || s.lease.lapsed || s.now-p.asksAt >= s.lease.timing.Lease:
		s.emit(AbortMove{Move: id, Why: "the host's last contact with the leader is too old for a switchover"})
	default:
		if s.lease.lastAsk < p.asksAt {
			s.askLease(true) // each tick repeats the request until it is answered
		}
		return false
	}
	return true
}

func (s *step) finish(m replicated.Move, outcome plan.Outcome, why string) {
	finish := replicated.FinishMove{ID: m.ID, Outcome: outcome, Reason: replicated.Clip(why)}
	s.propose("finish/"+m.ID+"/"+string(outcome), replicated.Command{FinishMove: &finish})
}

func because(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}
