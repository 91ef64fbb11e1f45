package system

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
)

const (
	// consoleTrailBytes is the capacity of the trail in api.ConsoleTrailDir.
	consoleTrailBytes = 32 << 20
	// trailTimeout bounds the wait for the disk, because a command may switch the host off.
	trailTimeout = 2 * time.Second
)

// publicArguments lists the console commands whose arguments and errors are entered. Others take keys or codes.
var publicArguments = []string{
	"lan-a", "lan-b", "management", "bus", "install", "start", "reboot", "poweroff", "rescue",
}

// setupUser is the user of the console of a machine that belongs to no site.
var setupUser = api.Caller{Name: "setup", Role: api.Engineer}

func (p *consolePort) origin() string { return api.OriginConsole + " " + p.device }

// enter adds an entry to the console's trail, and waits until it is on disk. A failure does not keep the console from
// working, because the console is the way to repair the disk.
func (m *machine) enter(by api.Caller, e trail.Entry) {
	e.User, e.Role = by.Name, by.Role
	m.trail.Add(e, api.SourceOf(by))
	ctx, cancel := context.WithTimeout(context.Background(), trailTimeout)
	defer cancel()
	m.trail.Flush(ctx)
	if err := m.trail.Status().Err; err != nil {
		m.log.Error("cannot write the console's audit trail", "action", e.Action, "caller", e.User, "result", e.Result,
			"error", err)
	}
}

// audited returns the commands, each of which enters its outcome and what it has changed. The gate enters the start of
// a command. A machine without a site has no gate, so the start is then entered here.
func (m *machine) audited(by api.Caller, p *consolePort, commands []console.Command) (list []console.Command) {
	for _, c := range commands {
		name := strings.Fields(c.Use)[0]
		if (api.ConsoleCommand{Command: name}).Effect() != api.EffectRead {
			c = c.Around(func(args []string, run func() error) error {
				e := trail.Entry{
					Category: trail.Command, Action: "console/" + name, Result: trail.Started, Origin: p.origin(),
				}
				public := slices.Contains(publicArguments, name)
				if public {
					e.Details = map[string]string{"arguments": strings.Join(args, " ")}
				}
				if by == setupUser {
					m.enter(by, e)
				}
				changes := watchSettings(name == "site")
				err := run()
				if e.Result, e.Changes = trail.Done, changes(); len(e.Changes) > 0 {
					e.Category = trail.Configuration
				}
				if err != nil {
					if e.Result = trail.Failed; public {
						e.Error = err.Error()
					}
				}
				m.enter(by, e)
				return err
			})
		}
		list = append(list, c)
	}
	return list
}

// watchSettings returns a function that lists how the machine file has changed since the call. It includes the site's
// configuration only if withSite is true, because the daemon also changes that, for other users.
func watchSettings(withSite bool) func() []trail.Change {
	read := func() (site config.Site, machine string) {
		if local, _, err := config.LoadLocal(config.DefaultHostFile); err == nil && withSite {
			saved, _ := local.Saved() // a missing file counts as empty
			site = saved.Site
		}
		b, _ := json.Marshal(draft()) // it has only strings and numbers
		return site, string(b)
	}
	oldSite, oldMachine := read()
	return func() (changes []trail.Change) {
		site, machine := read()
		if machine != oldMachine {
			changes = append(changes, trail.Change{Field: "machine", Old: oldMachine, New: machine})
		}
		for _, c := range config.Diff(oldSite, site) {
			changes = append(changes, trail.Change(c))
		}
		return changes
	}
}
