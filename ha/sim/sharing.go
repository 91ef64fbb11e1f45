package sim

import (
	"fmt"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// checkSharing checks an accepted command that puts both guests of a redundant pair on one host. The configuration must
// allow that, and one of three reasons must apply: the leader chose that host for a start, the guest's current host is
// draining or failing, or a user has no other server to move the guest to.
func (c *checker) checkSharing(before replicated.State, cmd replicated.Command) {
	var g replicated.Guest
	to, needed := "", false
	switch {
	case cmd.Assign != nil:
		g, to, needed = before.Guests[cmd.Assign.Guest], cmd.Assign.To, cmd.Assign.BesidePartner
	case cmd.BeginMove != nil:
		g, to, needed = before.Guests[cmd.BeginMove.Guest], cmd.BeginMove.To, true
		for name, h := range before.Hosts {
			healthy := h.Role == replicated.Server && h.Service == plan.InService && h.Health.State != plan.Failing
			if cmd.By.Role == replicated.RoleHost {
				needed = needed && !(healthy && name == g.Owner)
			} else {
				needed = needed && !(healthy && name != g.Owner && before.PartnerOn(name, g) == "")
			}
		}
	}
	if _, restarts := g.MayRun[to]; restarts || before.PartnerOn(to, g) == "" {
		return
	}
	if before.Config.KeepApart || !needed {
		c.fail("guest %s joins its partner on host %s without need or permission: %s", g.Name, to, describe(cmd))
	}
	c.share[[2]string{g.Name, to}] = true
	c.w.Stats.Shares++
}

// notSeparated describes a redundant pair of guests that runs on one host, or returns "" if there is none. After the
// last injected fault, at least two healthy servers are in service, so every pair must end up on different hosts.
func (c *checker) notSeparated() string {
	for _, h := range c.w.hosts {
		seen := map[string]string{} // by group
		for _, p := range h.procs {
			if c.w.log.state().IsStandby(p.guest, p.epoch) {
				continue
			}
			if group := groups[p.guest]; group != "" && seen[group] != "" && seen[group] != p.guest {
				return fmt.Sprintf("partners %s and %s still share host %s", seen[group], p.guest, h.name)
			}
			seen[groups[p.guest]] = p.guest
		}
	}
	return ""
}
