package agent

import (
	"slices"
	"time"

	"bumpless/ha/replicated"
)

// repeatEvery is the pause before an action whose effect has not been seen is
// given out again: longer than a healthy log needs (tens of milliseconds),
// shorter than anybody's patience.
const repeatEvery = time.Second

// Step takes in one event and says what is to be done. now is this host's
// monotonic clock and must not go back.
func Step(a Agent, now time.Duration, e Event) (Agent, []Action) {
	next := a.clone()
	actions := next.Advance(now, e)
	return next, actions
}

// Advance is Step on the Agent itself, for a caller that keeps no older value of
// it: copying is more than half of the work.
func (a *Agent) Advance(now time.Duration, e Event) []Action {
	s := &step{Agent: *a, now: now}
	s.take(e)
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
		s.sayLevel()
		s.sayHealth()
		s.petWatchdog()
		s.forget()
	}
	*a = s.Agent
	return s.actions
}

// step is one call of Step at work.
type step struct {
	Agent
	now     time.Duration
	actions []Action
}

func (s *step) emit(act Action) {
	s.actions = append(s.actions, act)
}

// again emits an action unless it was given out less than repeatEvery ago.
func (s *step) again(act Action) bool { return s.atMostEvery(repeatEvery, act) }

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
	c.Version, c.By, c.Boot = replicated.CommandVersion, s.order(), s.cfg.Boot
	return s.again(Propose{ProposalKey: key, Command: c})
}

// forget drops what was sent long ago and gateways of forgotten moves.
func (s *step) forget() {
	for k, at := range s.sent {
		if s.now-at > time.Minute {
			delete(s.sent, k)
		}
	}
	for id, g := range s.local.gates {
		if _, known := s.state.FindMove(id); !known && g.ended {
			delete(s.local.gates, id)
		}
	}
	for id := range s.local.moveSeen {
		if m, _ := s.state.FindMove(id); m.Phase == "" || m.Phase == replicated.Finished {
			delete(s.local.moveSeen, id)
		}
	}
}

func (s *step) take(e Event) {
	switch e := e.(type) {
	case StateChanged:
		s.stateChanged(e.State)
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
		if g, ok := s.local.gates[e.Move]; ok && !g.ended {
			g.addresses = slices.Clone(e.Addresses)
			s.local.gates[e.Move] = g
		}
	case MoveAsksToStop:
		s.moveAsksToStop(e)
	case MoveResult:
		s.moveResult(e)
	case IsolationMarked:
		s.isolationMarked(e)
	case ProposalFailed:
		// Nothing is decided by it: what is still wanted is proposed again.
	case FenceResult:
		s.fenceResult(e)
	case SwitchedOn:
		delete(s.restore, e.Host)
	case LoadMeasured:
		s.loadMeasured(e)
	case MovesMeasured:
		s.costs = e.Costs
	case MovesChecked:
		s.refused = e.Refused
	case SettingsChanged:
		s.settingsChanged(e)
	case HealthObserved:
		s.healthObserved(e)
	case OffConfirmed:
		s.offConfirmed(e)
	}
}

func (s *step) stateChanged(next replicated.State) {
	if !next.Supersedes(s.state) {
		return
	}
	if next.Index < s.state.Index {
		s.followRecovered()
	}
	if next.Config.Revision != s.state.Config.Revision { // the timing may have changed, also there and back
		s.leader.boundUsed, s.leader.settling = s.now, false
	}
	s.state = next
	for _, m := range next.Moves {
		if _, seen := s.local.moveSeen[m.ID]; !seen {
			s.local.moveSeen[m.ID] = s.now
		}
	}
	s.settleGone()
	s.noteEnds()
}

// guestsObserved replaces what is known of copies. A start that was answered
// before the looking began is settled by it, one way or the other.
func (s *step) guestsObserved(e GuestsObserved) {
	if s.local.seen && e.Asked < s.local.seenAt {
		return
	}
	s.local.seen, s.local.seenAt = true, e.Asked
	s.local.copies = slices.Clone(e.Copies)
	for guest, st := range s.local.starting {
		if st.answered && st.at <= e.Asked {
			delete(s.local.starting, guest)
		}
	}
	for _, c := range e.Copies {
		s.burn(c.Guest, c.Epoch)
		if c.Status == Running {
			s.local.ran[c.Guest] = max(s.local.ran[c.Guest], c.Epoch)
		}
	}
}

func (s *step) guestStarted(e GuestStarted) {
	st, ok := s.local.starting[e.Guest]
	if !ok || st.epoch != e.Epoch {
		return
	}
	if e.Err != "" {
		delete(s.local.starting, e.Guest)
		t := s.local.tries[e.Guest]
		t.failed, t.why = t.failed+1, e.Err
		s.local.tries[e.Guest] = t
		return
	}
	if t, tried := s.local.tries[e.Guest]; tried {
		t.failed = 0
		s.local.tries[e.Guest] = t
	}
	st.answered, st.at = true, s.now
	s.local.starting[e.Guest] = st
}
