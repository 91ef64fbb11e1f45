package agent

import (
	"slices"
	"time"

	"bumpless/ha/replicated"
)

// repeatInterval is how often an action is repeated until its effect is observed. It is well above the commit
// latency of a healthy Raft cluster (tens of milliseconds), yet short enough for a waiting operator.
const repeatInterval = time.Second

// Step processes one event and returns the new Agent and the actions to perform. now is the time on this host's
// monotonic clock and must never decrease.
func Step(a Agent, now time.Duration, e Event) (Agent, []Action) {
	next := a.clone()
	actions := next.Advance(now, e)
	return next, actions
}

// Advance is like Step but modifies the Agent in place. Use it if the old value is not needed, because cloning the
// Agent is more than half of the cost of Step.
func (a *Agent) Advance(now time.Duration, e Event) []Action {
	s := &step{Agent: a, now: now}
	s.handle(e)
	s.checkLease()
	_, tick := e.(Tick)
	if s.cfg.Role == replicated.Server {
		s.reconcile()
		s.answerStops()
		if l, elected := e.(LeadershipChanged); tick || elected && l.Leader {
			s.askLease(elected)
		}
	}
	s.lead(tick)
	s.switchOn()
	if tick {
		s.reportLevel()
		s.forget()
	}
	if _, observed := e.(HealthObserved); tick || observed { // an evacuation must not wait for the next tick
		s.reportHealth()
	}
	s.renewPermit(tick)
	return s.actions
}

// step holds the working state of one call to Step.
type step struct {
	*Agent
	now     time.Duration
	actions []Action
}

func (s *step) emit(act Action) {
	s.actions = append(s.actions, act)
}

// emitThrottled emits an action unless it was emitted less than repeatInterval ago. It reports whether it emitted it.
func (s *step) emitThrottled(act Action) bool { return s.atMostEvery(repeatInterval, act) }

func (s *step) atMostEvery(pause time.Duration, act Action) bool {
	k := act.Key()
	if last, ok := s.sent[k]; ok && s.now-last < pause {
		return false
	}
	s.sent[k] = s.now
	s.emit(act)
	return true
}

func (s *step) propose(key string, c replicated.Command) bool {
	c.Version, c.By, c.Boot, c.Log = replicated.CommandVersion, s.requester(), s.cfg.Boot, s.state.Site.ID
	return s.emitThrottled(Propose{ProposalKey: key, Command: c})
}

// forget deletes old entries of sent, and the moves that the cluster state no longer tracks.
func (s *step) forget() {
	for k, at := range s.sent {
		if s.now-at > time.Minute {
			delete(s.sent, k)
		}
	}
	for id, l := range s.local.moves {
		m, move := s.state.FindMove(id)
		_, standby := s.state.FindStandby(id)
		if !move || m.Phase == replicated.Finished {
			l.seen = moment{}
		}
		if !standby {
			l.standbySeen = moment{}
		}
		if !move && !standby && !l.process.alive() {
			delete(s.local.moves, id)
		}
	}
	for guest := range s.leader.guests {
		if _, known := s.state.Guests[guest]; !known {
			delete(s.leader.guests, guest)
		}
	}
	for guest, g := range s.local.guests {
		if s.now-max(g.liveness.calm, g.liveness.killedAt) > killMemory && !s.anyInstance(guest) {
			g.liveness = liveness{}
		}
	}
}

func (s *step) handle(e Event) {
	switch e := e.(type) {
	case StateChanged:
		s.stateChanged(e.State)
	case LogChanged:
		s.follow(e.Log)
	case LeadershipChanged:
		s.leadershipChanged(e)
	case LeaseRequested:
		s.leaseRequested(e)
	case LeaseReply:
		s.leaseReply(e)
	case WatchdogPetted:
		s.watchdogPetted(e)
	case GuestsObserved:
		s.guestsObserved(e)
	case GuestStarted:
		s.guestStarted(e)
	case IncomingReady:
		if s.migrationAlive(e.Move) {
			s.local.moves.edit(e.Move).process.addresses = slices.Clone(e.Addresses)
		}
	case MoveAsksToStop:
		s.moveAsksToStop(e)
	case MoveResult:
		s.moveResult(e)
	case IsolationSet:
		s.isolationSet(e)
	case ClaimStored:
		s.claimStored(e)
	case Probed:
		s.probed(e)
	case ProposalFailed:
		// Nothing to do. A command that is still needed is proposed again.
	case FenceResult:
		s.fenceResult(e)
	case SwitchedOn:
		delete(s.restore, e.Host)
	case LoadMeasured:
		s.loadMeasured(e)
	case MovesMeasured:
		s.costs = e.Costs
	case SettingsChanged:
		s.settingsChanged(e)
	case SilenceObserved:
		s.silenceObserved(e)
	case GuestWatchdogExpired:
		s.guestWatchdogExpired(e)
	case HealthObserved:
		s.healthObserved(e)
	case PlacementReceived:
		s.placementReceived(e.Placement)
	case SilencesLearned:
		s.silencesLearned(e)
	case OffConfirmed:
		s.offConfirmed(e)
	}
}

func (s *step) stateChanged(next replicated.State) {
	if !next.Supersedes(s.state) {
		return
	}
	s.followNewer(next.Site.Lineage)
	if next.Config.Revision != s.state.Config.Revision { // the timing may have changed, or changed and changed back
		s.leader.boundUsed, s.leader.settling = s.now, false
	}
	for name, h := range s.leader.hosts {
		if next.Hosts[name].ConditionIndex != s.state.Hosts[name].ConditionIndex { // it may have changed and changed back
			h.healthySince = moment{}
		}
	}
	s.state = next
	for _, m := range next.Moves {
		s.local.moves.edit(m.ID).seen.begin(s.now)
	}
	for _, b := range next.Standbys {
		s.local.moves.edit(b.ID).standbySeen.begin(s.now)
	}
	s.settleGone()
	s.noteEnds()
}

// guestsObserved replaces the list of local instances. It also resolves each pending start whose response arrived
// before the scan began, because the scan shows whether that process exists.
func (s *step) guestsObserved(e GuestsObserved) {
	if s.local.seen && e.Asked < s.local.seenAt {
		return
	}
	// check the lease first: an instance that the watchdog process killed for a lost lease is not a crash
	s.checkLease()
	s.local.seen, s.local.seenAt = true, e.Asked
	s.local.instances = slices.Clone(e.Instances)
	for guest, epoch := range e.Killed {
		s.noteLeaseKill(guest, epoch)
	}
	s.noteGone()
	s.noteUnsaved(e.Unsaved)
	for _, g := range s.local.guests {
		if st := g.starting; st.answered && st.at <= e.Asked {
			g.starting = start{}
		}
	}
	for _, c := range e.Instances {
		s.useEpoch(c.Guest, c.Epoch)
		if g := s.local.guests.edit(c.Guest); c.Status == Running {
			g.ran = max(g.ran, c.Epoch)
		}
	}
}

func (s *step) guestStarted(e GuestStarted) {
	g := s.local.guests.edit(e.Guest)
	st, t := &g.starting, &g.tries
	if st.epoch == 0 || st.epoch != e.Epoch {
		return
	}
	if e.Err == "" {
		t.failed, t.failedEpoch = 0, 0
		st.answered, st.at = true, s.now
		return
	}
	t.failed, t.why = t.failed+1, e.Err
	if !st.alone { // a start without a quorum reuses an epoch
		t.failedEpoch = e.Epoch
	}
	if (e.NeverRan || e.DiskFault != nil) && !st.alone {
		t.neverRan, t.diskFault = e.Epoch, e.DiskFault
	}
	*st = start{}
}
