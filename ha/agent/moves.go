package agent

import "bumpless/ha/replicated"

// The two sides of a move, as this host's part in it. What the log knows is
// in the package comment; here is what each side does meanwhile:
//
//	source       preparing: ExpectMove; wait, at most PrepareTimeout
//	             ready:     RunMove, once, if this daemon saw the move begin
//	             gateway ended, not committed: ResumeSource, FinishMove
//	             gateway ended, committed, not moved: MoveInDoubt, wait for the log
//	destination  preparing: PrepareIncoming, once; DestinationReady
//	             runs, or ran: FinishMove(moved)
//	             gateway ended, source gone or in doubt, and seen NOT to run
//	             afterwards: KillGuest, then ReportStopped

// source is this host's part as the source of m.
func (s *step) source(g replicated.Guest, m replicated.Move) {
	gt, known := s.local.gates[m.ID]
	_, there := s.observed(g.Name, g.Instance)
	switch {
	case known && gt.ended && gt.result.Outcome == replicated.Moved:
		s.finish(m, replicated.Moved, gt.result.Why)
	case !there && !s.anyCopy(g.Name) && !s.gateLive(m.ID):
		s.leave(g, "the source's copy has died")
	case m.Phase == replicated.InDoubt || s.gateLive(m.ID) || !there:
		// the log or the gateway decides
	case known && gt.ended:
		s.sourceEnded(g, m, gt)
	case m.Index <= s.lease.bootIndex:
		// A former daemon's gateway: end it and learn whether it committed.
		s.again(AbortMove{Move: m.ID, Why: "the daemon of the source was restarted"})
	default:
		s.sourceBegin(g, m)
	}
}

func (s *step) sourceBegin(g replicated.Guest, m replicated.Move) {
	c, _ := s.observed(g.Name, g.Instance)
	if err := s.siteTiming().CoversStop(m.BudgetMs); err != nil { // it would be streamed in vain
		s.local.gates[m.ID] = gate{ended: true, endedAt: s.now, result: MoveResult{Move: m.ID, Outcome: replicated.Refused, Why: err.Error()}}
		s.finish(m, replicated.Refused, err.Error())
		return
	}
	s.unpause(g, c) // a drain begins its move as soon as the pause is lifted
	if m.Phase == replicated.Ready && c.Status == Running && !s.pausing(g) && s.mayStart(s.now) && !s.resuming(g) {
		s.local.gates[m.ID] = gate{started: true}
		s.emit(RunMove{Move: m, Epoch: g.Instance})
		return
	}
	if m.Phase == replicated.Preparing && c.Status == Running {
		s.again(ExpectMove{Move: m, Epoch: g.Instance})
	}
	if s.now-s.local.moveSeen[m.ID] > s.cfg.Timing.PrepareTimeout {
		// Given up for good: the log may take in the end at any time from now
		// on, and a gateway that ran meanwhile could commit an ended move.
		why := "one side was not ready within " + s.cfg.Timing.PrepareTimeout.String() + ": see the log of host " + m.To
		s.local.gates[m.ID] = gate{ended: true, endedAt: s.now, result: MoveResult{Move: m.ID, Outcome: replicated.Failed, Why: why}}
		s.finish(m, replicated.Failed, why)
	}
}

func (s *step) sourceEnded(g replicated.Guest, m replicated.Move, gt gate) {
	if gt.result.Committed {
		s.propose("in-doubt/"+m.ID, replicated.Command{MoveInDoubt: &replicated.MoveInDoubt{ID: m.ID, Reason: replicated.Clip(gt.result.Why)}})
		return
	}
	if c, _ := s.observed(g.Name, g.Instance); c.Status == Paused && s.mayContinue(g) {
		s.resume(g, m)
	}
	s.finish(m, gt.result.Outcome, gt.result.Why)
}

// destination is this host's part as the destination of m.
func (s *step) destination(g replicated.Guest, m replicated.Move) {
	gt, known := s.local.gates[m.ID]
	_, there := s.observed(g.Name, m.Epoch)
	switch {
	case s.local.ran[g.Name] == m.Epoch, gt.ended && gt.result.Outcome == replicated.Moved:
		s.finish(m, replicated.Moved, "host "+m.To+map[bool]string{true: " runs it", false: " ran it until its copy was lost"}[there])
	case there && s.mustEnd(g, m) && (s.gateLive(m.ID) || !known):
		s.again(AbortMove{Move: m.ID, Why: "the destination's copy is no longer wanted"})
	case there:
		if len(gt.addresses) > 0 && m.Phase == replicated.Preparing && s.mayStart(s.now) {
			s.propose("ready/"+m.ID, replicated.Command{DestinationReady: &replicated.DestinationReady{ID: m.ID, Addresses: gt.addresses}})
		}
	case s.anyCopy(g.Name):
		// being created, or an old copy is being killed
	case m.Phase == replicated.Preparing && m.Index > s.lease.bootIndex && s.local.used[g.Name] < m.Epoch && s.sourceMayRun(g, m):
		s.prepare(g, m)
	case !s.gateLive(m.ID):
		s.leave(g, "the destination's copy never ran and is gone"+because(gt.result.Why))
	default:
		s.again(AbortMove{Move: m.ID, Why: "the destination's copy has died"})
	}
}

func (s *step) prepare(g replicated.Guest, m replicated.Move) {
	if !s.mayStart(s.now) {
		return
	}
	s.burn(g.Name, m.Epoch)
	s.local.starting[g.Name] = start{epoch: m.Epoch}
	s.local.gates[m.ID] = gate{started: true}
	s.emit(PrepareIncoming{Move: m, NotAfter: s.lease.until})
}

// mustEnd: nothing good can come of this incoming copy any more, unless it
// should turn out to be running.
func (s *step) mustEnd(g replicated.Guest, m replicated.Move) bool {
	gt, known := s.local.gates[m.ID]
	return !known || gt.ended || m.Phase == replicated.InDoubt || !s.sourceMayRun(g, m)
}

func (s *step) sourceMayRun(g replicated.Guest, m replicated.Move) bool {
	_, may := g.MayRun[m.From]
	return may
}

// uselessIncoming says why the destination's copy must be killed. It must have
// been seen not to run AFTER its gateway had ended: before that the gateway
// could have continued it on a COMMIT.
func (s *step) uselessIncoming(c Observed, g replicated.Guest, m replicated.Move) string {
	gt, known := s.local.gates[m.ID]
	looked := known && gt.ended && gt.endedAt <= s.local.seenAt
	if !s.mustEnd(g, m) || !looked || gt.result.Outcome == replicated.Moved {
		return ""
	}
	if c.Status != Incoming && c.Status != Paused {
		return "" // it runs, or nobody knows
	}
	return "the move ended before it ran" + because(gt.result.Why)
}

// endStrayGateways ends gateways whose move is over in the log.
func (s *step) endStrayGateways() {
	for _, id := range sortedKeys(s.local.gates) {
		if m, ok := s.state.FindMove(id); ok && m.Phase == replicated.Finished && s.gateLive(id) {
			s.again(AbortMove{Move: id, Why: "the move has ended: " + string(m.Outcome)})
		}
	}
}

// moveResult takes in the end of a gateway. A source that did not commit is
// told to go on at once: its budget is running.
func (s *step) moveResult(e MoveResult) {
	gt := s.local.gates[e.Move]
	if gt.ended {
		return
	}
	gt.started, gt.ended, gt.endedAt, gt.result = true, true, s.now, e
	s.local.gates[e.Move] = gt
	m, ok := s.state.FindMove(e.Move)
	if !ok || m.Phase == replicated.Finished || m.Phase == replicated.InDoubt || m.From != s.cfg.Self || e.Committed || e.Outcome == replicated.Moved || e.Outcome == replicated.Refused {
		return
	}
	if g := s.state.Guests[m.Guest]; s.mayContinue(g) && g.Owner == s.cfg.Self {
		s.resume(g, m)
	}
}

// moveAsksToStop takes in that the source's gateway asks; mayStop answers.
func (s *step) moveAsksToStop(e MoveAsksToStop) {
	if !s.gateLive(e.Move) {
		s.emit(AbortMove{Move: e.Move, Why: notReady})
		return
	}
	gt := s.local.gates[e.Move]
	gt.asks, gt.asksAt = true, s.now
	s.local.gates[e.Move] = gt
}

const notReady = "the log does not know this move as ready"

// answerStops answers the gateways that ask whether they may stop their guests.
func (s *step) answerStops() {
	for _, id := range sortedKeys(s.local.gates) {
		if gt := s.local.gates[id]; gt.asks && !gt.ended && s.mayStop(id, gt) {
			gt.asks = false
			s.local.gates[id] = gt
		}
	}
}

// mayStop lets the source's gateway stop the guest only while the lease lasts for
// the whole budget, so that nothing but the move decides its end. One that does not
// is asked for anew, and the gateway waits: its passes go on. false: no answer yet.
func (s *step) mayStop(id string, gt gate) bool {
	m, ok := s.state.FindMove(id)
	_, may := s.state.Guests[m.Guest].MayRun[m.To]
	covered := s.leased(s.now) && s.lease.until-s.now >= s.lease.timing.stopNeeds(m.BudgetMs)
	switch {
	case !ok || m.Phase != replicated.Ready || m.From != s.cfg.Self:
		s.emit(AbortMove{Move: id, Why: notReady})
	case !may:
		s.emit(AbortMove{Move: id, Why: "the destination has given up"})
	case covered && !s.lease.lapsed:
		s.emit(AllowStop{Move: id})
	case !s.leased(s.now) || s.lease.lapsed || s.now-gt.asksAt >= s.lease.timing.Lease:
		s.emit(AbortMove{Move: id, Why: "the host's lease does not cover the switchover"})
	default:
		if s.lease.lastAsk < gt.asksAt {
			s.askLease(true) // and again on each tick until it is answered
		}
		return false
	}
	return true
}

func (s *step) finish(m replicated.Move, outcome replicated.Outcome, why string) {
	s.propose("finish/"+m.ID+"/"+string(outcome), replicated.Command{FinishMove: &replicated.FinishMove{ID: m.ID, Outcome: outcome, Reason: replicated.Clip(why)}})
}

func because(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}
