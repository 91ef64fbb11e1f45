package config

import (
	"slices"
)

// Automation is what the leader does by itself in each situation: off (nothing), advise (it
// is shown by `bumpless advise`, and a person decides) or act.
type Automation struct {
	// Evacuate: the health of a host is failing. Its guests are moved away, one at a time.
	// Default act.
	Evacuate string `yaml:"evacuate"`
	// Restore: guests return to the host that they left because it was drained or failing,
	// when it has been well for RestoreAfterS. Default act.
	Restore string `yaml:"restore"`
	// Relieve: a host is overloaded for minutes. Default advise.
	Relieve string `yaml:"relieve"`
	// Spread: guests could be divided more evenly. Default advise.
	Spread string `yaml:"spread"`
	// Consolidate: all servers are idle. With act the leader empties one of them, has it switched
	// off, and switches it on before it is needed: by its fence device, or by Wake-on-LAN. Default
	// advise.
	Consolidate string `yaml:"consolidate"`
	// RestoreAfterS: how long a host must have been well before guests return, 1 to 604800.
	// It doubles each time that a guest leaves the same host again. Default 600.
	RestoreAfterS int `yaml:"restore_after_s"`
	// SustainedLoadS: how long a load must last before guests are moved for it (relieve, spread,
	// consolidate), 10 to 86400. Default 300.
	SustainedLoadS int `yaml:"sustained_load_s"`
	// PartnersMayShare: a guest may leave a failing host for the one that its partner is on,
	// when no other can take it. On two servers it has nowhere else to go. Default false:
	// both would be lost if that host died.
	PartnersMayShare bool `yaml:"partners_may_share"`
}

// What the leader does in a situation.
const (
	ModeOff    = "off"
	ModeAdvise = "advise"
	ModeAct    = "act"
)

var standardModes = map[string]string{"evacuate": ModeAct, "restore": ModeAct, "relieve": ModeAdvise, "spread": ModeAdvise, "consolidate": ModeAdvise}

// modes by the name of the situation.
func (a *Automation) modes() map[string]*string {
	return map[string]*string{"evacuate": &a.Evacuate, "restore": &a.Restore, "relieve": &a.Relieve, "spread": &a.Spread, "consolidate": &a.Consolidate}
}

// Modes by the name of the situation.
func (a Automation) Modes() map[string]string {
	modes := map[string]string{}
	for situation, mode := range a.modes() {
		modes[situation] = *mode
	}
	return modes
}

func (c *checker) automation(a Automation) {
	for _, situation := range []string{"evacuate", "restore", "relieve", "spread", "consolidate"} {
		offered := []string{ModeOff, ModeAdvise, ModeAct}
		mode := a.Modes()[situation]
		c.must(slices.Contains(offered, mode), "$.automation."+situation, "%.60q, want one of %v", mode, offered)
	}
	c.between("$.automation.restore_after_s", a.RestoreAfterS, 1, 604_800)
	c.between("$.automation.sustained_load_s", a.SustainedLoadS, 10, 86_400)
}

// Wakes tells whether the other hosts can switch this one on.
func (h Host) Wakes() bool { return h.Fence.Kind != "" || h.WakeMAC != "" }

// sleepless server, which nobody could switch on again; "" for none.
func (s Site) sleepless() string {
	for _, h := range s.Hosts {
		if h.Role != Witness && !h.Wakes() {
			return h.Name
		}
	}
	return ""
}

// serversOf a hypervisor, by their names.
func (s Site) serversOf(hypervisor string) (names []string) {
	for _, h := range s.Hosts {
		if mayServe(h) && h.Hypervisor == hypervisor {
			names = append(names, h.Name)
		}
	}
	return names
}

// Stranded guests have nowhere to go when their host is drained or fails: their partners hold
// every other server with their hypervisor. By group; empty where PartnersMayShare. Those of
// OnOneServer are not among them.
func (s Site) Stranded() map[string][]string {
	groups := map[string][]string{}
	if s.Automation.PartnersMayShare {
		return groups
	}
	for _, hypervisor := range []string{QEMUHypervisor, XenHypervisor} {
		partners, servers := map[string][]string{}, len(s.serversOf(hypervisor))
		for _, g := range s.Guests {
			if g.RedundancyGroup != "" && g.Hypervisor == hypervisor {
				partners[g.RedundancyGroup] = append(partners[g.RedundancyGroup], g.Name)
			}
		}
		for group, guests := range partners {
			if servers > 1 && len(guests) >= servers {
				groups[group] = append(groups[group], guests...)
			}
		}
	}
	return groups
}

// OnOneServer are guests that have nowhere to go either, by the only server that has their
// hypervisor.
func (s Site) OnOneServer() map[string][]string {
	guests := map[string][]string{}
	for _, g := range s.Guests {
		if servers := s.serversOf(g.Hypervisor); len(servers) == 1 {
			guests[servers[0]] = append(guests[servers[0]], g.Name)
		}
	}
	return guests
}
