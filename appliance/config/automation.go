package config

import (
	"slices"
)

// Automation sets what the leader does automatically in each situation. The modes are off (do nothing),
// advise (show the suggestion in `bumpless balance --dry-run` and let an operator decide) and act (carry it out).
type Automation struct {
	// Evacuate sets the response to a host whose hardware is failing: its guests are moved away.
	// One of off, advise and act. Default act.
	Evacuate string `yaml:"evacuate"`
	// Restore moves guests back to a host that was drained or failing, once that host has been healthy for
	// restore_after_s. One of off, advise and act. Default act.
	Restore string `yaml:"restore"`
	// Relieve moves guests off a host that has been overloaded for sustained_load_s. One of off, advise and act.
	// Default advise.
	Relieve string `yaml:"relieve"`
	// Spread moves guests to balance the load between servers. One of off, advise and act. Default advise.
	Spread string `yaml:"spread"`
	// Consolidate saves power while all servers are idle. With act, the leader drains one server, powers it off,
	// and powers it on again before it is needed. Every server then needs a fence device or a wake_mac.
	// One of off, advise and act. Default advise.
	Consolidate string `yaml:"consolidate"`
	// RestoreAfterS is how long a host must be healthy before guests return to it, in seconds, 1 to 604800.
	// The delay doubles each time a guest leaves the same host again. Default 600.
	RestoreAfterS int `yaml:"restore_after_s"`
	// SustainedLoadS is how long a load must last before relieve, spread or consolidate moves a guest, in
	// seconds, 10 to 86400. Default 300.
	SustainedLoadS int `yaml:"sustained_load_s"`
	// ShareHost sets whether partners may run on one server. With maintenance, a guest joins its partner if no other
	// server can take it, such as during a drain on a site with two servers. An alarm stands until the leader has
	// separated them again. With never, the guest stays where it is, or stays down. Default maintenance.
	ShareHost string `yaml:"share_host"`
}

// Values of Automation.ShareHost.
const (
	ShareMaintenance = "maintenance"
	ShareNever       = "never"
)

// Values of the modes in Automation.
const (
	ModeOff    = "off"
	ModeAdvise = "advise"
	ModeAct    = "act"
)

var defaultModes = map[string]string{
	"evacuate":    ModeAct,
	"restore":     ModeAct,
	"relieve":     ModeAdvise,
	"spread":      ModeAdvise,
	"consolidate": ModeAdvise,
}

// modes returns pointers to the mode fields, keyed by their YAML names.
func (a *Automation) modes() map[string]*string {
	return map[string]*string{
		"evacuate":    &a.Evacuate,
		"restore":     &a.Restore,
		"relieve":     &a.Relieve,
		"spread":      &a.Spread,
		"consolidate": &a.Consolidate,
	}
}

// Modes returns the configured mode of each situation, keyed by its YAML name, such as "evacuate".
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
	c.oneOf("$.automation.share_host", a.ShareHost, ShareMaintenance, ShareNever)
	c.between("$.automation.restore_after_s", a.RestoreAfterS, 1, 604_800)
	c.between("$.automation.sustained_load_s", a.SustainedLoadS, 10, 86_400)
}

// Wakes reports whether other hosts can power this host on, by a fence device or by Wake-on-LAN.
func (h Host) Wakes() bool { return h.Fence.Kind != "" || h.WakeMAC != "" }

// serverWithoutWake returns the name of the first server that cannot be powered on remotely, or "" if all can.
func (s Site) serverWithoutWake() string {
	for _, h := range s.Hosts {
		if h.Role != Witness && !h.Wakes() {
			return h.Name
		}
	}
	return ""
}

// serversOf returns the names of the servers that run the given hypervisor.
func (s Site) serversOf(hypervisor string) (names []string) {
	for _, h := range s.Hosts {
		if mayServe(h) && h.Hypervisor == hypervisor {
			names = append(names, h.Name)
		}
	}
	return names
}

// Stranded returns, by redundancy group, the guests that cannot leave a drained or failing host because every other
// server with the same hypervisor runs one of their redundant partners. The result is empty unless ShareHost is
// "never". It excludes the guests that OnOneServer returns.
func (s Site) Stranded() map[string][]string {
	groups := map[string][]string{}
	if s.Automation.ShareHost != ShareNever {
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

// OnOneServer returns the guests that cannot move because only one server runs their hypervisor, keyed by
// the name of that server.
func (s Site) OnOneServer() map[string][]string {
	guests := map[string][]string{}
	for _, g := range s.Guests {
		if servers := s.serversOf(g.Hypervisor); len(servers) == 1 {
			guests[servers[0]] = append(guests[servers[0]], g.Name)
		}
	}
	return guests
}
