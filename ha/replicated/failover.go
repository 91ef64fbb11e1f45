package replicated

import (
	"bumpless/ha/plan"
	"fmt"
)

// maxResources is the maximum size of Host.Offers and of GuestSpec.Needs, in bytes.
const maxResources = 16 << 10

// AcceptPolicy puts a guest's new failover policy, Guest.WantedPolicy, in force. Only the guest's host proposes this
// command, so the policy never changes while that host is unreachable. If the new policy lets the host do less without
// a quorum, the host records the restriction on disk before it proposes the command. If the new policy lets the host do
// more, the host keeps to the old policy until the command is applied.
type AcceptPolicy struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	// Index is the value of Guest.PolicyIndex that the proposing host saw. It identifies the policy change being
	// accepted.
	Index uint64 `json:"index"`
}

// OutlivesWaiting reports whether an instance of g may still be alive after the failover delay has elapsed.
func (g Guest) OutlivesWaiting() bool { return g.Policy.Exceeds(plan.Auto) }

// Rights returns the failover policy that the guest's host must follow now. It is whichever of the current policy
// (Policy) and the pending policy (WantedPolicy) lets the host do less without a quorum.
func (g Guest) Rights() plan.Failover {
	if g.Policy.Exceeds(g.WantedPolicy) {
		return g.WantedPolicy
	}
	return g.Policy
}

// Proves reports whether the given kind of evidence is enough to conclude that host has stopped guest g and will not
// start it again.
func (s State) Proves(proof Proof, host string, g Guest) bool {
	switch proof {
	case DelayElapsed:
		return !g.OutlivesWaiting()
	case FencedOff:
		// The destination host of a move may start the guest without a quorum only after the move has finished.
		return g.Policy != plan.Pinned || s.Moves[g.Name].To == host
	}
	return true
}

// FailoverOf returns the failover policy that guest g should have in this state, and the reason. If no policy is
// configured, the result is Auto if another server could take the guest. Otherwise it is Pinned, because stopping a
// guest that can run nowhere else would gain nothing.
func (s State) FailoverOf(g Guest) (policy plan.Failover, reason string) {
	if g.Failover != "" {
		return g.Failover, "its definition sets it"
	}
	voters, servers, members, takers := 0, 0, 0, 0
	for _, h := range s.Hosts {
		if h.HasVote() {
			voters++
		}
		// Neither a move in progress nor a server's report, which may be outdated, changes a policy.
		f := s.fit(h.Name, g, true)
		if h.Sleep != "" {
			f.Service = plan.InService // the leader wakes the host
		}
		if !f.Blocked(plan.OtherKind) {
			servers++
		}
		hasData := !g.LocalDisk || h.Name == g.DiskHost || h.Name == g.Replica.Host
		if h.Name != g.Owner && hasData && f.Partner == "" && !f.Blocked(plan.AgainstStart) {
			takers++
		}
	}
	for _, p := range s.Guests {
		if g.Group != "" && p.Group == g.Group && p.Hypervisor == g.Hypervisor {
			members++
		}
	}
	switch {
	case servers < 2:
		return plan.Pinned, "no other server runs its hypervisor"
	case members >= servers: // this also applies while two guests of the redundancy group share a server
		return plan.Pinned, "its partners need all other servers"
	case voters < 3:
		return plan.Pinned, "the other hosts are no quorum without its host"
	case g.LocalDisk && !(g.Replicate && g.Replica.InSync):
		return plan.Pinned, "no other server has the current data of its local disk"
	case g.LocalDisk && g.flaw() != "":
		return plan.Pinned, g.flaw()
	case takers == 0, takers == 1 && g.Owner == "":
		return plan.Pinned, "no other server in service has the memory, CPUs, devices and networks for it"
	}
	return plan.Auto, "another server can take it"
}

// settlePolicies recomputes the failover policy that each guest should have (WantedPolicy). Normally the guest's host
// must accept a new policy. It is in force at once if no host can have acted on the old one: the guest has no instance,
// or this command has just assigned it to a new host.
func (s *State) settlePolicies(before State) {
	for name, g := range s.Guests {
		if wanted, _ := s.FailoverOf(g); wanted != g.WantedPolicy {
			g.WantedPolicy, g.PolicyIndex = wanted, s.Index
		}
		if len(g.MayRun) == 0 || len(before.Guests[name].MayRun) == 0 {
			g.Policy = g.WantedPolicy
		}
		s.Guests[name] = g
	}
}

func (s *State) acceptPolicy(c AcceptPolicy, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if _, here := g.MayRun[c.Host]; c.Index != g.PolicyIndex || !here || len(g.MayRun) != 1 {
		return refuse(Stale, "host %s accepted the failover policy of guest %s, but the guest has changed since",
			c.Host, c.Guest)
	}
	if g.Policy == g.WantedPolicy {
		return nil
	}
	g.Policy = g.WantedPolicy
	if g.Replica.Host != "" {
		// Void the reports that the host made under the old policy: it may have written alone since.
		g.Replica.Proved, g.Replica.Index = false, s.Index
	}
	s.Guests[c.Guest] = g
	_, reason := s.FailoverOf(g)
	s.note(by, Event{
		Kind:  EventPolicyChanged,
		Guest: c.Guest,
		Host:  c.Host,
		Text:  fmt.Sprintf("the failover policy of guest %s is now %s: %s", c.Guest, g.Policy, reason),
	})
	return nil
}
