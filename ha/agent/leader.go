package agent

import (
	"fmt"
	"maps"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// This file holds the leader's duties. The leader declares unreachable hosts stopped when it has proof, and submits
// the proposals of package plan to the Raft log.

func (s *step) leadershipChanged(e LeadershipChanged) {
	if e.Leader == s.leader.leads && e.Term == s.leader.term {
		return
	}
	s.leader = leaderState{leads: e.Leader, term: e.Term, since: s.now, levelSince: s.now}
	s.leader.boundUsed = s.now // a previous leader may have granted leases under the timing bound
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
	s.settleLog()
	s.noteHealthy()
	s.watchDrill()
	s.managePowerSaving()
	if tick || s.urgent() {
		s.proposePlan()
	}
	if tick {
		s.beginStandbys()
		s.expirePreparations()
	}
}

// SilencesLearned reports to a new leader for how long the earlier leaders have granted each host no lease. The daemon
// learns that from a quorum of the voters, after the election. See "Elections" in ha/DESIGN.md.
type SilencesLearned struct {
	Term     uint64 // the term in which this host leads
	Silences map[string]time.Duration
}

func (SilencesLearned) event() {}

func (s *step) silencesLearned(e SilencesLearned) {
	if !s.leader.leads || e.Term != s.leader.term {
		return
	}
	for host, silence := range e.Silences {
		s.leader.hosts.edit(host).inherited = momentAt(s.now - silence)
	}
}

// sinceLastGrant returns how long the host has certainly not been granted a lease by any leader. Until the leader has
// learned better, it counts from the election. That is safe because a quorum confirmed a previous leader's last grant
// before the election, so that lease was also requested before the election.
//
// The leader uses what it has learned only once live hosts have had time to ask it for a lease. Otherwise an outage of
// all switches would end with a failover from hosts that are about to restart their guests themselves.
func (a *Agent) sinceLastGrant(now time.Duration, host string) time.Duration {
	last := a.leader.since
	h := a.leader.hosts.get(host)
	if h.lastGrant.set {
		return now - max(last, h.lastGrant.at)
	}
	if h.inherited.set && now-last >= a.TimingBound().AskInterval() {
		last = min(last, h.inherited.at)
	}
	return now - last
}

// contact reports whether the host holds an unexpired lease from this leader, and has not been found powered off since.
func (a *Agent) contact(now time.Duration, host string) bool {
	grant := a.leader.hosts.get(host).lastGrant
	return grant.set && now-grant.at < a.TimingBound().Lease && !a.knownOff(host)
}

// watchHost declares the instances of an unreachable host dead once the failover delay has elapsed. Until then it
// uses the host's fence device to get proof sooner.
func (s *step) watchHost(host string) {
	if s.leader.hosts.get(host).pendingGone != nil {
		s.proposeGone(host)
		return
	}
	if !s.hasInstances(host) {
		return
	}
	sinceGrant := s.sinceLastGrant(s.now, host)
	if sinceGrant >= s.TimingBound().FailoverDelay() {
		if instances := s.provedBy(replicated.DelayElapsed, host); len(instances) > 0 {
			s.declareGone(replicated.HostGone{Host: host, Proof: replicated.DelayElapsed, Instances: instances,
				Detail: fmt.Sprintf("the host has been out of contact for %v; the failover delay is %v",
					sinceGrant.Round(time.Millisecond), s.TimingBound().FailoverDelay().Round(time.Millisecond))})
			return
		}
	}
	s.watchPower(host, sinceGrant)
}

func (s *step) hasInstances(host string) bool {
	for _, g := range s.state.Guests {
		if _, may := g.MayRun[host]; may {
			return true
		}
	}
	return false
}

func (s *step) instancesOn(host string) map[string]uint64 {
	instances := map[string]uint64{}
	for name, g := range s.state.Guests {
		if tag, may := g.MayRun[host]; may {
			instances[name] = tag
		}
	}
	return instances
}

// provedBy returns the instances on the host that the given kind of evidence is enough to declare dead.
func (s *step) provedBy(proof replicated.Proof, host string) map[string]uint64 {
	instances := s.instancesOn(host)
	maps.DeleteFunc(instances, func(guest string, _ uint64) bool {
		return !s.state.Proves(proof, host, s.state.Guests[guest])
	})
	return instances
}

// declareGone proposes that the instances of a host are dead. The host gets no lease until the command is applied or
// the term ends. The command may be committed at any time until then, so it must stay true.
func (s *step) declareGone(c replicated.HostGone) {
	c.Detail = replicated.Clip(c.Detail)
	s.leader.hosts.edit(c.Host).pendingGone = &c
	s.proposeGone(c.Host)
}

// proposeGone proposes the host's pending HostGone command. It is called repeatedly because a proposal can be lost.
func (s *step) proposeGone(host string) {
	gone := *s.leader.hosts.get(host).pendingGone
	s.proposeHere("gone/"+host, replicated.Command{HostGone: &gone})
}

// settleGone allows leases for a host again once its pending HostGone command has been applied.
func (s *step) settleGone() {
	for host, h := range s.leader.hosts {
		gone := h.pendingGone
		if gone == nil {
			continue
		}
		open := false
		for guest, tag := range gone.Instances {
			g := s.state.Guests[guest]
			if now, may := g.MayRun[host]; may && now <= tag && s.state.Proves(gone.Proof, host, g) {
				open = true
			}
		}
		if !open {
			h.pendingGone = nil
		}
	}
}

// urgent reports whether a guest needs a host or a host must be emptied. All other planning waits for the next tick.
func (s *step) urgent() bool {
	for _, g := range s.state.Guests {
		if g.WantRunning && len(g.MayRun) == 0 {
			return true
		}
	}
	for _, h := range s.state.Hosts {
		if h.Service == plan.Draining || h.Service == plan.InService && h.Health.State == plan.Failing {
			return true
		}
	}
	return false
}

// proposePlan submits the proposals of package plan as Raft commands. Apply checks each against the safety rules.
func (s *step) proposePlan() {
	for _, p := range plan.Next(s.facts(s.now)) {
		if p.Mode != plan.Act {
			continue
		}
		if p.Guest == "" {
			s.proposeSleepChange(p)
			continue
		}
		g := s.state.Guests[p.Guest]
		if p.From != "" {
			id := s.state.NextMoveID(g.Name, p.To)
			s.propose("begin/"+id, replicated.Command{BeginMove: &replicated.BeginMove{
				ID:         id,
				Guest:      g.Name,
				To:         p.To,
				Epoch:      g.Epoch,
				Cause:      p.Situation.MoveCause(),
				Reason:     replicated.Clip(p.Reason),
				Generation: s.state.Generation,
			}})
		} else if s.state.Site.Settled() {
			assign := replicated.Assign{
				Guest:         g.Name,
				To:            p.To,
				Epoch:         g.Epoch,
				Reason:        replicated.Clip(p.Reason),
				BesidePartner: p.BesidePartner,
			}
			s.propose(key("place", g.Name, g.Epoch), replicated.Command{Assign: &assign})
		}
	}
}

// noteEnds records when this leader first saw each finished move.
func (s *step) noteEnds() {
	if !s.leader.leads {
		return
	}
	past := map[string]bool{}
	for _, m := range s.state.PastMoves {
		past[m.ID] = true
		s.leader.moveEnded.edit(m.ID).begin(s.now)
	}
	maps.DeleteFunc(s.leader.moveEnded, func(id string, _ *moment) bool { return !past[id] })
}
