package agent

import (
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// facts converts this agent's state into the input of package plan.
func (a *Agent) facts(now time.Duration) plan.Facts {
	f := plan.Facts{
		Now:           now,
		Generation:    a.state.Generation,
		LeaderFor:     now - a.leader.since,
		Lease:         a.TimingBound().Lease,
		FailoverDelay: a.TimingBound().FailoverDelay(),
		RetryPause:    a.cfg.Timing.backOff,
		Automation:    a.cfg.Automation,
		KeepApart:     a.state.Config.KeepApart,
		Drill:         a.state.Drill.On(),
		Hosts:         make([]plan.Host, 0, len(a.state.Hosts)),
		Guests:        make([]plan.Guest, 0, len(a.state.Guests)),
		Past:          make([]plan.Move, 0, len(a.state.PastMoves)),
	}
	if a.leader.leads {
		f.Leader = a.cfg.Self
	}
	for _, name := range sortedKeys(a.state.Hosts) {
		f.Hosts = append(f.Hosts, a.hostFacts(now, a.state.Hosts[name]))
	}
	for _, name := range sortedKeys(a.state.Guests) {
		g := a.guestFacts(a.state.Guests[name])
		g.Load = a.leader.hosts.get(g.Owner).load.Guests[name]
		f.Guests = append(f.Guests, g)
	}
	for _, name := range sortedKeys(a.state.Moves) {
		f.Moves = append(f.Moves, a.moveFacts(a.state.Moves[name]))
	}
	for _, m := range a.state.PastMoves {
		f.Past = append(f.Past, a.moveFacts(m))
	}
	return f
}

func (a *Agent) hostFacts(now time.Duration, h replicated.Host) plan.Host {
	p := plan.Host{
		Name:         h.Name,
		Server:       h.Role == replicated.Server,
		Service:      h.Service,
		ServiceIndex: h.ServiceIndex,
		Contact:      a.contact(now, h.Name),
		Silent:       a.leader.leads && a.sinceLastGrant(now, h.Name) >= a.TimingBound().FailoverDelay(),
		Unreachable:  h.Unreachable,
		Votes:        h.HasVote(),
		Offers:       h.Offers,
		Off:          a.knownOff(h.Name),
		MemoryMiB:    h.MemoryMiB,
		CPUs:         h.CPUs,
		Hypervisor:   h.Hypervisor,
		Health:       h.Health,
		Sleep:        h.Sleep,
		Wakes:        a.cfg.Wakes[h.Name],
	}
	p.Load, p.LoadKnown = a.loadOf(now, h.Name)
	if since := a.leader.hosts.get(h.Name).healthySince; since.set {
		p.WellFor = now - since.at
	}
	return p
}

func (a *Agent) guestFacts(g replicated.Guest) plan.Guest {
	p := plan.Guest{
		Name:          g.Name,
		MemoryMiB:     g.HoldsMiB(),
		OwnCPUs:       g.OwnCPUs,
		Arrived:       g.InstanceIndex,
		Group:         g.Group,
		Preferred:     g.Preferred,
		WantRunning:   g.WantRunning,
		Owner:         g.Owner,
		On:            sortedKeys(g.MayRun),
		DiskHost:      g.DiskHost,
		Replicated:    a.state.Replicates(g),
		LastMove:      g.LastMove,
		Tries:         g.FailedMoves,
		BudgetMs:      g.BudgetMs,
		Cost:          a.costs[g.Name],
		Tied:          g.Tied(),
		Restarting:    g.Restarts(),
		Needs:         g.Needs,
		Lacks:         g.Lacks,
		Redefined:     g.Running != "",
		Failover:      g.Policy,
		FailoverFixed: g.Failover != "",
		NeedsLease:    !g.Rights().Exceeds(plan.Auto),
		Forced:        a.state.Hosts[g.Owner].Override.Covers(g.Name),
		Unfit:         g.StartFailedOn,
		Hypervisor:    g.Hypervisor,
		StandbyHost:   a.state.Standbys[g.Name].To,
	}
	if g.Replica.Proved {
		p.ReplicaHost = g.Replica.Host
	} else if g.Replica.Consistent {
		p.StaleReplicaHost, p.OldSinceMs, p.Unproved = g.Replica.Host, g.Replica.AtMs, g.Replica.InSync
		p.ReplicaFlaw, p.ReplicaDiffers = a.state.ReplicaFlaw(g), a.state.ReplicaDiffers(g)
	}
	for _, f := range g.Disks.Faults {
		if g.FaultAgainst(f.Host) != nil {
			p.DiskFaults = append(p.DiskFaults, plan.DiskFault{Host: f.Host, Text: f.Error(), Help: f.Remedy(g.Name)})
		}
	}
	tag, there := g.MayRun[g.Owner]
	p.Settled = there && tag == g.Instance && len(g.MayRun) == 1
	if err := a.siteTiming().CoversStop(g.BudgetMs); err != nil {
		p.Unmovable = err.Error()
	}
	return p
}

func (a *Agent) moveFacts(m replicated.Move) plan.Move {
	p := plan.Move{
		ID:         m.ID,
		Guest:      m.Guest,
		From:       m.From,
		To:         m.To,
		Phase:      string(m.Phase),
		Outcome:    m.Outcome,
		Why:        m.OutcomeReason,
		Cause:      m.Cause,
		Generation: m.Generation,
		Index:      m.Index,
		Prepared:   len(m.Addresses) > 0,
		Standby:    m.Standby,
	}
	end := a.leader.moveEnded.get(m.ID)
	p.Ended, p.EndSeen = end.at, end.set
	return p
}

// choose selects a destination host for g from this agent's current facts.
func (a *Agent) choose(now time.Duration, g replicated.Guest) plan.Explanation {
	return plan.Choose(a.facts(now), a.guestFacts(g))
}

// Facts returns the input for package plan. Only the leader knows which hosts are reachable.
func (a Agent) Facts(now time.Duration) plan.Facts { return a.facts(now) }

// noteHealthy records since when each host has been in service, reachable and healthy.
func (s *step) noteHealthy() {
	for name, h := range s.state.Hosts {
		since := &s.leader.hosts.edit(name).healthySince
		if h.Service == plan.InService && h.Health.State == plan.OK && s.contact(s.now, name) {
			since.begin(s.now)
		} else {
			*since = moment{}
		}
	}
}
