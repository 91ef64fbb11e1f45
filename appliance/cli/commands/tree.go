package commands

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"
)

// Group is a heading in the help overview, under which the commands for one task are listed.
type Group string

// Groups of commands.
const (
	Observe  Group = "See the state of the site"
	Alarms   Group = "Handle alarms"
	Maintain Group = "Move guests and maintain hosts"
	Guests   Group = "Run and define guests"
	Prove    Group = "Test the site and keep evidence"
	Backups  Group = "Back up and restore"
	SetUp    Group = "Set up the site"
	Tools    Group = "Other tools"
)

// groups lists the groups as they appear in the help overview.
var groups = []Group{Observe, Alarms, Maintain, Guests, Prove, Backups, SetUp, Tools}

// Of assigns top-level commands to the group, and returns them.
func (g Group) Of(list ...*cobra.Command) []*cobra.Command {
	for _, c := range list {
		c.GroupID = string(g)
	}
	return list
}

// commands returns the commands that need only a connection to a daemon.
func (v *Runner) commands() []*cobra.Command {
	return slices.Concat(
		Observe.Of(v.statusCommand(), v.guestsCommand(), v.historyCommand(), v.explainCommand(), v.adviseCommand(),
			v.healthCommand(), v.streamsCommand(), v.fenceCommand()),
		Alarms.Of(v.alarmsCommand(), v.ackCommand(), v.shelveCommand(), v.unshelveCommand()),
		Maintain.Of(v.moveCommand(), v.drainCommand(), v.resumeCommand(), v.operationCommand(), v.resetEstimatesCommand(),
			v.confirmOffCommand()),
		Guests.Of(v.startCommand(), v.stopCommand(), v.restartCommand(),
			v.consoleCommand(), v.guestCommand(), v.imageCommand(), v.diskCommand()),
		Prove.Of(v.drillCommand(), v.latencyCommand()),
		Backups.Of(v.BackupCommand(nil)),
		SetUp.Of(v.configCommand(), v.initCommand(), v.hostCommand(), v.tokenCommand(), v.pkiCommand(),
			v.userCommand(), v.sessionsCommand(), v.webCommand()),
	)
}

// merge adds command c below parent. If parent already has a command of that name and c only groups subcommands, c's
// subcommands are added to it, and c's help text, if any, replaces the existing text. Any other command of that name is
// replaced by c.
func merge(parent, c *cobra.Command) {
	i := slices.IndexFunc(parent.Commands(), func(other *cobra.Command) bool { return other.Name() == c.Name() })
	if i < 0 {
		parent.AddCommand(c)
		return
	}
	existing := parent.Commands()[i]
	if !c.HasSubCommands() || c.HasFlags() {
		parent.RemoveCommand(existing)
		parent.AddCommand(c)
		return
	}
	existing.Short, existing.Long = cmp.Or(c.Short, existing.Short), cmp.Or(c.Long, existing.Long)
	for _, sub := range slices.Clone(c.Commands()) {
		c.RemoveCommand(sub)
		merge(existing, sub)
	}
}
