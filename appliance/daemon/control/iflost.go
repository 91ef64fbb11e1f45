package control

import (
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// observed holds what this daemon has observed about the site, beyond what its agent knows.
type observed struct {
	site   config.Site
	self   string
	leader string
	// lastContacts holds the seconds since the leader last granted each server a lease. It is nil if no leader answers.
	lastContacts map[string]float64
	paths        []api.HostPaths
	votes        map[string]bool
	fenceUsable  func(host string) bool
	evidence     stationbus.Evidence
	reports      map[string]api.AgedReport
}

// facts returns the input for plan.IfLost and plan.IfDrained. It is the same on a follower as on the leader.
func (b *Backend) facts(a agent.Agent) plan.Facts {
	leader := b.Raft.Leader()
	o := observed{
		site:         b.Config.Current().Site,
		self:         b.Self,
		leader:       leader,
		lastContacts: b.Cluster.LastContacts(leader),
		paths:        b.Cluster.Paths(),
		votes:        b.Raft.Votes(),
		fenceUsable:  b.Power.Usable,
		evidence:     b.Supervisor.Evidence(),
		reports:      b.Alarms.Reports(),
	}
	o.evidence.State = a.State()
	return o.complete(a.Facts(clock.Now()))
}

// complete adds this daemon's observations to the planner's input f, which it modifies.
func (o observed) complete(f plan.Facts) plan.Facts {
	if f.Leader = ""; o.lastContacts != nil {
		f.Leader = o.leader
	}
	for i := range f.Hosts {
		h := &f.Hosts[i]
		if ageS, known := o.lastContacts[h.Name]; h.Server {
			h.Contact = known && ageS < f.Lease.Seconds() && !h.Off
		} else {
			h.Contact = h.Name == o.self || slices.ContainsFunc(o.paths, func(p api.HostPaths) bool {
				return p.Host == h.Name && p.Answers(f.Lease)
			})
		}
		configured, _ := o.site.Host(h.Name)
		h.Votes, h.HasFence, h.FenceUsable = o.votes[h.Name], configured.Fence.Kind != "", o.fenceUsable(h.Name)
	}
	for i := range f.Guests {
		g := &f.Guests[i]
		state := o.evidence.State
		g.Replicated = wantsReplica(state, state.Guests[g.Name], o.reports[g.Owner].Replicas[g.Name])
		g.Unable, g.Unsupervised = o.evidence.Ability(g.Name).Reason, o.evidence.Unsupervised(g.Name)
		outside, has := o.evidence.ExternalPartner(g.Name)
		g.Outside, g.OutsideUnable = has, outside.Reason
	}
	return f
}

// losses returns the result of plan.IfLost for each server that is a member of the site. It is never nil.
func losses(f plan.Facts) []plan.Loss {
	list := []plan.Loss{}
	for _, h := range f.Hosts {
		if h.Server && h.Service != plan.Removed {
			list = append(list, plan.IfLost(f, h.Name))
		}
	}
	return list
}
