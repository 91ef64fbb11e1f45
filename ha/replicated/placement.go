package replicated

import (
	"slices"
	"strings"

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
	if refusal := s.canTake(c.To, g); refusal != nil {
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
	h := s.Hosts[host]
	if h.Service != plan.Draining || s.startsElsewhere(g, host) {
		if refusal := h.checkInService(); refusal != nil {
			return refusal
		}
	}
	return s.hasMemory(h, g)
}

// startsElsewhere reports whether the cluster state allows g to start on any host except the host named by the argument
// but.
func (s State) startsElsewhere(g Guest, but string) bool {
	for name, h := range s.Hosts {
		if name != but && h.offers(g) && g.diskAllows(name) == nil && s.canTake(name, g) == nil {
			return true
		}
	}
	return false
}

// canTake returns a refusal unless host is a server in service that has the hypervisor, the memory and the CPUs for g.
// If the configuration forbids redundant guests on one host, the host must not run another guest of g's redundancy
// group.
func (s State) canTake(host string, g Guest) *Refusal {
	h, ok := s.Hosts[host]
	if !ok {
		return UnknownHost(host)
	}
	if h.Role != Server {
		return refuse(NotInService, "host %s is a %s and runs no guests", host, h.Role)
	}
	if h.Hypervisor != g.Hypervisor {
		return refuse(WrongHypervisor, "host %s runs %s, but guest %s needs %s",
			host, plan.HypervisorName(h.Hypervisor), g.Name, plan.HypervisorName(g.Hypervisor))
	}
	if refusal := h.checkInService(); refusal != nil {
		return refusal
	}
	if partner := s.PartnerOn(host, g); partner != "" && s.Config.KeepApart {
		return refuse(AntiAffinity, "guest %s cannot go to host %s: its partner %s of group %s runs there, "+
			"and automation.share_host is never", g.Name, host, partner, g.Group)
	}
	if free := s.freeCPUs(host, g.Name); g.OwnCPUs > 0 && free < g.OwnCPUs {
		return refuse(InsufficientResources, "host %s has %d guest CPUs free, but guest %s needs %d for itself",
			host, free, g.Name, g.OwnCPUs)
	}
	return s.hasMemory(h, g)
}

func (h Host) checkInService() *Refusal {
	if h.Service == plan.InService {
		return nil
	}
	return refuse(NotInService, "host %s is out of service (%s, by %s): run `bumpless host resume %s` first",
		h.Name, h.Service, h.By.Name, h.Name)
}

func (s State) hasMemory(h Host, g Guest) *Refusal {
	if free := s.FreeMiB(h.Name, g.Name); h.MemoryMiB > 0 && free < g.MemoryMiB {
		return refuse(InsufficientResources, "host %s has %d MiB free for guests, but guest %s needs %d MiB",
			h.Name, free, g.Name, g.MemoryMiB)
	}
	return nil
}

// freeCPUs returns how many of a host's guest CPUs are not dedicated to a guest. The CPUs of the guest named except
// count as free.
func (s State) freeCPUs(host, except string) int {
	free := s.Hosts[host].CPUs
	for _, g := range s.Guests {
		if _, there := g.MayRun[host]; there && g.Name != except {
			free -= g.OwnCPUs
		}
	}
	return free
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
		usable := name != g.Owner && s.Hosts[name].Health.State != plan.Failing && s.canTake(name, g) == nil
		if usable && s.PartnerOn(name, g) == "" {
			return refuse(AntiAffinity, "guest %s cannot go to host %s: its partner %s of group %s runs there; "+
				"run `bumpless guest move %s %s` instead", g.Name, to, partner, g.Group, g.Name, name)
		}
	}
	return nil
}

// PartnerOn returns the name of another guest of g's redundancy group that may have an instance on the host, or "" if
// there is none.
func (s State) PartnerOn(host string, g Guest) string {
	for _, p := range s.partners(g) {
		if _, there := p.MayRun[host]; there {
			return p.Name
		}
	}
	return ""
}

// offers reports whether the host has all devices and networks that g needs.
func (h Host) offers(g Guest) bool {
	for need := range strings.FieldsSeq(g.Needs) {
		if !slices.Contains(strings.Fields(h.Offers), need) {
			return false
		}
	}
	return true
}
