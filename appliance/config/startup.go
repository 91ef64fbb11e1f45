package config

import (
	"errors"
	"fmt"
	"slices"
)

// KeepStartupSettings returns a copy of s in which the settings that need a daemon restart keep their values from
// started, the configuration that the daemon on host self started with. Those settings are the hosts' addresses and
// ports, and self's role, hypervisor, watchdog and health fixture. A running daemon cannot safely replace its listeners
// or its watchdog. All other settings take effect at once.
func (s Site) KeepStartupSettings(started Site, self string) Site {
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		old, ok := started.Host(h.Name)
		if !ok {
			continue
		}
		h.LanA, h.LanB, h.BusAddress, h.APIPort = old.LanA, old.LanB, old.BusAddress, old.APIPort
		if h.Name == self {
			h.Role, h.Hypervisor, h.Watchdog, h.HealthFixture = old.Role, old.Hypervisor, old.Watchdog, old.HealthFixture
		}
	}
	if _, ok := s.Host(self); !ok { // the host was removed from the site, but its daemon still runs
		if old, ok := started.Host(self); ok {
			s.Hosts = append(s.Hosts, old)
		}
	}
	return s
}

// NeedRestart returns the hosts whose daemons must be restarted for a change from old to s to take effect.
func (s Site) NeedRestart(old Site) (hosts []string) {
	for _, h := range s.Hosts {
		if len(Diff(s.KeepStartupSettings(old, h.Name), s)) > 0 {
			hosts = append(hosts, h.Name)
		}
	}
	return hosts
}

// NeedsReboot reports whether changing the configuration from old to s replaces a server's watchdog device. That needs
// a reboot, because the process that pets the watchdog keeps the old device open until the host shuts down.
func (s Site) NeedsReboot(old Site, host string) bool {
	was, _ := old.Host(host)
	h, ok := s.Host(host)
	return ok && was.Role == Server && h.Watchdog != was.Watchdog
}

// RebootAdvice returns the steps that an operator must take for a host for which NeedsReboot is true.
func RebootAdvice(host string) string {
	return fmt.Sprintf("the new watchdog of host %[1]s takes effect at its next boot: "+
		"run `bumpless host drain %[1]s`, then reboot it; "+
		"if only its daemon is restarted, the host gets no lease", host)
}

// CheckChange returns an error if a running site cannot change from old to s: its name and directories
// are fixed, and each host for which isMember is true must stay reachable while daemons are restarted one
// at a time.
func (s Site) CheckChange(old Site, isMember func(host string) bool) error {
	var errs []error
	old.DiskDirs = s.DiskDirs // it may change, because it is only the default for a new host
	for _, c := range Diff(Site{Site: old.Site}.On(old.Local()), Site{Site: s.Site}.On(s.Local())) {
		errs = append(errs,
			fmt.Errorf("%s cannot change from %s to %s: it is set when the site is installed", c.Field, c.Old, c.New))
	}
	return errors.Join(append(errs, s.CheckAddresses(old, isMember))...)
}

// CheckAddresses returns an error if changing the configuration from old to s would disconnect the cluster: a daemon
// that still uses the old addresses must be able to reach each member that already uses the new ones.
func (s Site) CheckAddresses(old Site, isMember func(host string) bool) error {
	var errs []error
	for _, h := range s.Hosts {
		was, known := old.Host(h.Name)
		if !known || !isMember(h.Name) {
			continue
		}
		keepsAddress := slices.ContainsFunc(h.ControlAddresses(), func(a string) bool {
			return slices.Contains(was.ControlAddresses(), a)
		})
		if !keepsAddress || h.APIPort != was.APIPort {
			errs = append(errs, fmt.Errorf("hosts[%[1]s] would be unreachable during the change: "+
				"keep its ports and change one LAN at a time, "+
				"or run `bumpless host remove %[1]s` first", h.Name))
		}
	}
	return errors.Join(errs...)
}
