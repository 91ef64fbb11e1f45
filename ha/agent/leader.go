package agent

import (
	"fmt"
	"maps"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// What only the leader does: declare silent hosts stopped on proof, and enter what plan
// proposes.

func (s *step) leadershipChanged(e LeadershipChanged) {
	if e.Leader == s.leader.leads && e.Term == s.leader.term {
		return
	}
	s.leader = newLeaderView()
	s.leader.leads, s.leader.term, s.leader.since, s.leader.levelSince = e.Leader, e.Term, s.now, s.now
	s.leader.boundUsed = s.now // by an earlier leader
	s.noteEnds()
}

func (s *step) lead(tick bool) {
	if !s.leader.leads {
		return
	}
	for _, name := range sortedKeys(s.state.Hosts) {
		if name != s.cfg.Self && s.state.Hosts[name].Role == replicated.Server {
			s.watchHost(name)
		}
	}
	s.proposeBoots()
	s.raiseLevel()
	s.settleTiming()
	s.noteWell()
	s.watchDrill()
	s.tendSleepers()
	if tick || s.urgent() {
		s.wish()
	}
}

// silence is how long a host has certainly not been granted a lease by anyone.
// A former leader's last grant was confirmed by a quorum before this leader
// was elected, so that its lease was asked for before that as well.
func (a Agent) silence(now time.Duration, host string) time.Duration {
	last := a.leader.since
	if at, ok := a.leader.lastGrant[host]; ok {
		last = max(last, at)
	}
	return now - last
}

// contact: the host was granted a lease, which cannot have run out, and has not been
// proved off since.
func (a Agent) contact(now time.Duration, host string) bool {
	at, ok := a.leader.lastGrant[host]
	return ok && now-at < a.TimingBound().Lease && !a.knownOff(host)
}

// watchHost declares a silent host's copies dead after the whole waiting period, and
// asks its fence device until then.
func (s *step) watchHost(host string) {
	if _, pending := s.leader.pendingGone[host]; pending {
		s.proposeGone(host)
		return
	}
	copies := s.copiesOn(host)
	if len(copies) == 0 {
		return
	}
	silent := s.silence(s.now, host)
	maps.DeleteFunc(copies, func(guest string, _ uint64) bool { return s.state.Guests[guest].OutlivesWaiting() })
	if silent >= s.TimingBound().FailoverDelay() && len(copies) > 0 {
		s.gone(replicated.HostGone{Host: host, Proof: replicated.DelayElapsed, Instances: copies,
			Detail: fmt.Sprintf("no lease was granted for %v, the waiting period is %v", silent.Round(time.Millisecond), s.TimingBound().FailoverDelay())})
		return
	}
	s.watchPower(host, silent)
}

func (s *step) copiesOn(host string) map[string]uint64 {
	copies := map[string]uint64{}
	for name, g := range s.state.Guests {
		if tag, may := g.MayRun[host]; may {
			copies[name] = tag
		}
	}
	return copies
}

// gone declares the copies of a host dead. From here on the host gets no lease
// until the log has taken it, or another leadership has begun: what was proposed
// may be entered at any time until then, so that it must stay true.
func (s *step) gone(c replicated.HostGone) {
	c.Detail = replicated.Clip(c.Detail)
	s.leader.pendingGone[c.Host] = c
	s.proposeGone(c.Host)
}

// proposeGone is repeated until the log has taken it: a proposal may get lost.
func (s *step) proposeGone(host string) {
	gone := s.leader.pendingGone[host]
	s.again(Propose{ProposalKey: "gone/" + host, LocalOnly: true,
		Command: replicated.Command{Version: replicated.CommandVersion, By: s.order(), Term: s.leader.term, HostGone: &gone}})
}

// settleGone lets a host ask again once its HostGone shows in the state.
func (s *step) settleGone() {
	for host, gone := range s.leader.pendingGone {
		open := false
		for guest, tag := range gone.Instances {
			g := s.state.Guests[guest]
			if now, may := g.MayRun[host]; may && now <= tag && !(gone.Proof == replicated.DelayElapsed && g.OutlivesWaiting()) {
				open = true
			}
		}
		if !open {
			delete(s.leader.pendingGone, host)
		}
	}
}

// urgent: a guest runs nowhere, or a host has to be emptied. All else may wait for a tick.
func (s *step) urgent() bool {
	for _, g := range s.state.Guests {
		if g.WantRunning && len(g.MayRun) == 0 {
			return true
		}
	}
	for _, h := range s.state.Hosts {
		if h.Service == replicated.Draining || h.Service == replicated.InService && h.Health.State == plan.Failing {
			return true
		}
	}
	return false
}

// wish enters what plan would like. The log judges it by the rules of safety.
func (s *step) wish() {
	for _, p := range plan.Next(s.facts(s.now)) {
		if p.Mode != plan.Act {
			continue
		}
		if p.Guest == "" {
			s.saves(p)
			continue
		}
		g := s.state.Guests[p.Guest]
		if p.From != "" {
			s.propose("begin/"+replicated.MoveID(g.Name, g.Epoch+1), replicated.Command{BeginMove: &replicated.BeginMove{ID: replicated.MoveID(g.Name, g.Epoch+1), Guest: g.Name, To: p.To, Epoch: g.Epoch,
				Cause: p.Situation.MoveCause(), Reason: replicated.Clip(p.Reason), BesidePartner: p.BesidePartner, Generation: s.state.Generation}})
		} else if !s.beginsAnew() {
			s.propose(key("place", g.Name, g.Epoch), replicated.Command{Assign: &replicated.Assign{Guest: g.Name, To: p.To, Epoch: g.Epoch, Reason: replicated.Clip(p.Reason)}})
		}
	}
}

// noteEnds remembers when this leader first saw each finished move.
func (s *step) noteEnds() {
	if !s.leader.leads {
		return
	}
	past := map[string]bool{}
	for _, m := range s.state.PastMoves {
		past[m.ID] = true
		if _, seen := s.leader.moveEnded[m.ID]; !seen {
			s.leader.moveEnded[m.ID] = s.now
		}
	}
	maps.DeleteFunc(s.leader.moveEnded, func(id string, _ time.Duration) bool { return !past[id] })
}
