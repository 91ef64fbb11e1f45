package commands

import (
	"cmp"
	"slices"

	"bumpless/appliance/api"

	"github.com/spf13/cobra"
)

// group is a heading of the help overview, with the names of its top-level commands.
type group struct {
	title, names string
	// operate is true if an OPERATOR or a VIEWER needs the commands. Their overview only names the other commands.
	operate bool
}

// groups lists the top-level commands as they appear in the help overview.
var groups = []group{
	{"Operate the site", "status alarm guest host balance operation", true},
	{"Check the site and keep evidence", "history drill doctor backup", true},
	{"Set up and reach the site", "site user", true},
	{"Engineering", "config disk restore pki", false},
	{"Other tools", "relay run version completion", false},
}

// nouns describes the top-level commands whose subcommands are added with Under.
var nouns = map[string]string{
	"alarm":  "list, acknowledge, shelve and test alarms",
	"guest":  "show, start, stop, move and define guests",
	"host":   "show a host's hardware, drain it for maintenance, and return it to service",
	"config": "show or change the site's settings, hosts, users and guests",
	"site":   "create, join, commission and update the site, and open its web page",
	"user":   "manage logins, passwords and accounts",
}

// Under returns the top-level command noun with the subcommands. Root merges all commands of the same noun.
func Under(noun string, subcommands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: noun, Short: nouns[noun]}
	c.AddCommand(subcommands...)
	return c
}

// Needs notes that c sends a request to the route, and returns c. Help describes c only to roles that may send it.
func Needs(route *api.Route, c *cobra.Command) *cobra.Command {
	c.Annotations = map[string]string{effectAnnotation: string(route.Effect)}
	return c
}

const effectAnnotation = "effect"

// commands returns the commands that need only a connection to a daemon.
func (v *Runner) commands() []*cobra.Command {
	list := []*cobra.Command{
		v.statusCommand(),
		Under("alarm", v.listAlarmsCommand(), v.ackCommand(), v.shelveCommand(), v.unshelveCommand(),
			v.testAlarmsCommand()),
		Under("guest", v.listGuestsCommand(), v.showGuestCommand(), v.startCommand(), v.stopCommand(),
			v.restartCommand(), v.moveCommand(), v.consoleCommand(), v.resizeGuestCommand(), v.resetFirmwareCommand()),
		Under("host", v.showHostCommand(), v.drainCommand(), v.latencyCommand(), v.tokenCommand()),
		v.operationCommand(),
		v.balanceCommand(),
		v.historyCommand(),
		v.drillCommand(),
		v.BackupCommand(nil), v.RestoreCommand(nil), v.diskCommand(),
		Under("config", v.rollbackConfigCommand()),
		Under("site", v.recoverCommand()),
		v.pkiCommand(),
		Under("user", v.listUsersCommand(), v.disconnectCommand()),
	}
	for _, s := range simpleCommands() {
		list = append(list, s.command(v))
	}
	return list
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
