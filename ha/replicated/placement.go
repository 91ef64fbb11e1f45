package replicated

import (
	"bumpless/ha/plan"
)

// The two guests of a redundant pair (partners) run on different hosts whenever they can. Two protections on one server
// are still better than a single protection. So a guest may be placed on its partner's host if no other server can take
// the guest, unless Config.KeepApart forbids that. Package plan later moves the two guests apart again.

// canStart returns a refusal unless a new instance of g may start on the host that c names.
func (s State) canStart(g Guest, c Assign) *Refusal {
	if _, restarts := g.MayRun[c.To]; restarts {
		return s.canRestartOn(c.To, g)
	}
	if refusal := s.canTake(g, s.Fit(c.To, g), plan.AgainstStart); refusal != nil {
		return refusal
	}
	if partner := s.PartnerOn(c.To, g); partner != "" && !c.BesidePartner {
		return refuse(AntiAffinity, "guest %s cannot start on host %s: its partner %s of group %s runs there",
			g.Name, c.To, partner, g.Group)
	}
	return nil
}

// canRestartOn returns a refusal unless host may restart guest g locally. The restart is allowed even if g's redundant
// partner runs on the same host. A draining host restarts the guest only if no other server could start it.
func (s State) canRestartOn(host string, g Guest) *Refusal {
	set := plan.NoMember | plan.NoMemory
	if s.Hosts[host].Service != plan.Draining || s.startsElsewhere(g) {
		set |= plan.OutOfService
	}
	return Unfit(g.Name, s.Fit(host, g), set)
}

// startsElsewhere reports whether a host other than its owner could start g.
func (s State) startsElsewhere(g Guest) bool {
	for name := range s.Hosts {
		if name != g.Owner && g.diskAllows(name) == nil && !s.Fit(name, g).Blocked(plan.AnyObstacle) {
			return true
		}
	}
	return false
}

// mayMoveBeside returns a refusal if a move would needlessly put g on the host of its redundant partner. The leader may
// do that only if g's current host is draining or failing. A user may do it only if no other server can take the guest.
func (s State) mayMoveBeside(g Guest, to string, by Requester) *Refusal {
	partner := s.PartnerOn(to, g)
	if partner == "" {
		return nil
	}
	if by.Role == RoleHost {
		if from := s.Hosts[g.Owner]; from.Service != plan.Draining && from.Health.State != plan.Failing {
			return refuse(AntiAffinity, "cannot move %s next to its partner %s automatically: "+
				"host %s is neither draining nor failing", g.Name, partner, g.Owner)
		}
		return nil
	}
	for _, name := range sortedKeys(s.Hosts) {
		usable := name != g.Owner && s.Hosts[name].Health.State != plan.Failing &&
			!s.moveFit(name, g).Blocked(plan.AnyObstacle)
		if usable && s.PartnerOn(name, g) == "" {
			return refuse(AntiAffinity, "guest %s cannot go to host %s: its partner %s of group %s runs there; "+
				"run `bumpless guest move %s %s` instead", g.Name, to, partner, g.Group, g.Name, name)
		}
	}
	return nil
}

// PartnerOn returns the name of another guest of g's redundancy group that may have an instance on the host, or "" if
// there is none.
func (s State) PartnerOn(host string, g Guest) string { return s.Fit(host, g).Partner }
