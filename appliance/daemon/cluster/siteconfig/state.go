package siteconfig

import (
	"fmt"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/ha/replicated"
)

// Read returns the configuration at a revision. It fails if the history no longer has that revision, or
// if this release cannot parse it. Every revision has the newest numbers. Read verifies nothing: use Store.Read
// for a configuration that anything depends on.
func Read(state replicated.State, revision uint64) (config.Site, error) {
	settings, guests, ok := state.ConfigAt(revision)
	if !ok {
		newest := state.Config.Revision
		return config.Site{}, fmt.Errorf("the cluster has no revision %d of the configuration; "+
			"it keeps revisions %d to %d",
			revision, max(1, newest-uint64(len(state.Config.History))), newest)
	}
	text := config.Join(int(revision), settings+state.Config.Numbers, guests)
	return config.Parse(fmt.Sprintf("revision %d", revision), text)
}

// Command returns the Raft command that changes the configuration from old, the newest revision, to
// next. For the first revision, old is the zero Site.
func Command(old, next config.Site) *replicated.SetConfig {
	c := &replicated.SetConfig{Base: uint64(old.Revision)}
	if numbers := next.Numbered(old).NumbersYAML(); old.Revision == 0 || numbers != old.NumbersYAML() {
		c.Numbers = numbers
	}
	if settings := next.SettingsYAML(); old.Revision == 0 || string(settings) != string(old.SettingsYAML()) {
		c.Settings, c.Timing = string(settings), next.Timing.Replicated()
		c.KeepApart = next.Automation.ShareHost == config.ShareNever
		for _, h := range next.Hosts {
			c.Hosts = append(c.Hosts, HostSpec(h))
		}
	}
	for _, g := range next.Guests {
		if was, known := old.Guest(g.Name); !known || string(was.YAML()) != string(g.YAML()) {
			c.Define = append(c.Define, replicated.DefineGuest{
				GuestSpec:   instances.Registration(g),
				Definition:  string(g.YAML()),
				Disks:       instances.LocalDiskPaths(g),
				WantRunning: g.Starts(),
			})
		}
	}
	for _, g := range old.Guests {
		if _, stays := next.Guest(g.Name); !stays {
			c.Remove = append(c.Remove, g.Name)
		}
	}
	return c
}

// HostSpec returns the part of a host's configuration that the cluster state needs for its decisions.
func HostSpec(h config.Host) replicated.HostSpec {
	return replicated.HostSpec{
		Name:       h.Name,
		Role:       replicated.Role(h.Role),
		MemoryMiB:  h.MemoryForGuestsMiB,
		CPUs:       len(h.GuestCPUs),
		Hypervisor: h.Hypervisor,
		Offers:     instances.Offers(h),
	}
}

// Check returns an error if the daemons could not run with next as the successor of old, the newest
// revision in state. config.Parse has checked each field of next already.
func Check(state replicated.State, old, next config.Site) error {
	if err := next.CheckChange(old, state.IsMember); err != nil {
		return err
	}
	if err := next.Timing.Agent().Validate(); err != nil {
		return err
	}
	for _, u := range next.Users {
		if u.Password == config.Redacted {
			return fmt.Errorf("users[%s].password is redacted: run `bumpless config show` as an ENGINEER, "+
				"or set a new password", u.Name)
		}
	}
	for _, g := range next.Guests {
		for _, s := range g.Streams {
			if s.SCD != "" {
				return fmt.Errorf("guest %s refers to the SCL file %s, which servers do not read: "+
					"use the command line on a machine that has the file", g.Name, s.SCD)
			}
		}
		// A running instance keeps the definition that it was started with, and must be able to move with that
		// definition. So no other guest may get the disks or MAC addresses in it.
		if was := state.Guests[g.Name]; len(was.MayRun) > 0 {
			if _, err := next.ParseGuest("running instance", []byte(was.Runs()), next.Guests); err != nil {
				return fmt.Errorf("guest %[1]s still runs with a definition that conflicts with the new "+
					"configuration; "+
					"change the guest and run `bumpless guest restart %[1]s` first: %[2]w", g.Name, err)
			}
		}
	}
	return nil
}
