package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
)

// RunOptions are the arguments of `bumpless run`.
type RunOptions struct {
	HostFile, Host string
	NoConsole      bool
	Log            *slog.Logger
}

// Program is the `bumpless` command line. Package main supplies the parts that this package must not import.
type Program struct {
	Version string
	// Run runs a host's daemon until ctx ends.
	Run func(context.Context, RunOptions) error
	// Migrator runs the source or destination process of a move, and returns its exit status.
	Migrator func(role string, in io.Reader, out io.Writer) int
	// FailoverDelay returns the terms of the site's failover delay as text, or an error if the timing settings are
	// inconsistent.
	FailoverDelay func(config.Site) (string, error)
	// FailoverDelayS returns the site's failover delay in seconds.
	FailoverDelayS func(config.Site) float64

	In       io.Reader
	Out, Err io.Writer
}

// localCommands extends the shared commands with those that exist only on the command line.
type localCommands struct{ *commands.Runner }

// Main runs one command line, without the program's name, and returns the exit
// status. ctx ends when the user or the system wants the program to end.
func (p Program) Main(ctx context.Context, args []string) int {
	t := &target{program: p, ctx: ctx}
	v := &localCommands{&commands.Runner{
		Screen:  screenOn(p.Out),
		Prefix:  "bumpless ",
		Open:    t.open,
		Role:    t.role,
		Machine: true,
		In:      p.In,
	}}
	if v.Screen.Rewrite {
		v.Ask = terminal.Asker(p.In, v.Screen.Print)
	}
	root := v.Root("moves virtual machines between a substation's servers within a hard downtime budget",
		p.commands(v, t)...)
	errs := screenOn(p.Err)
	if err := t.addFlags(root); err != nil {
		return v.Report(err, errs)
	}
	return v.Execute(ctx, root, args, errs)
}

// screenOn returns a Screen for w, with live lines enabled if w is a terminal.
func screenOn(w io.Writer) *output.Screen {
	columns, is := terminal.Columns(w)
	return &output.Screen{Out: w, Now: time.Now, Rewrite: is, Columns: columns}
}

// commands returns the commands that need local files or processes, which the serial console cannot offer.
func (p Program) commands(v *localCommands, t *target) []*cobra.Command {
	return []*cobra.Command{
		p.siteCommand(v, t),
		v.guestCommand(t),
		commands.Under("guest", v.screenCommand()),
		commands.Under("history", v.verifyCommand(t)),
		p.doctorCommand(v, t),
		v.backupCommand(t), v.RestoreCommand(v.backupFiles(t)), v.diskCommand(),
		commands.Under("config", v.applyConfigCommand(t), v.editConfigCommand(), p.checkCommand(v, t)),
		commands.Under("site", p.updateCommand(v, t), v.commissionCommand(t), p.exportCommand(v, t),
			commands.Needs(api.CollectSupport.Route, p.supportCommand(v, t))),
		v.pkiCommand(t),
		p.userCommand(v, t),
		commands.Under("user", p.loginCommand(v, t), v.logoutCommand(t)),
		p.relayCommand(v, t), p.runCommand(t), p.versionCommand(v), p.completionCommand(), p.manCommand(),
		p.migratorCommand(),
	}
}

func (p Program) checkCommand(v *localCommands, t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "check [FILE]",
		Short: "validate a site file without a daemon, and show how the failover delay is calculated",
		Args:  commands.AtMost("FILE"),
		Long: "The default is the site's present configuration. `bumpless doctor` checks whether a machine has the\n" +
			"devices and files that the configuration names.",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				t.site = args[0]
			}
			site, err := t.load()
			if err != nil {
				return err
			}
			if site, err = expandSCD(site, filepath.Dir(t.sitePath())); err != nil {
				return err
			}
			period, err := p.FailoverDelay(site)
			if err != nil {
				return fmt.Errorf("site file %s: %w", t.source(), err)
			}
			notes := stranded(site)
			checked := map[string]any{
				"notes":            notes,
				"file":             t.source(),
				"site":             site.Site,
				"hosts":            len(site.Hosts),
				"guests":           len(site.Guests),
				"failover_delay":   period,
				"failover_delay_s": p.FailoverDelayS(site),
			}
			return v.Answer("check", checked, func() {
				v.Screen.Printf("%s: site %s, %s, %s\n%s\n", t.source(), site.Site, api.Count(len(site.Hosts), "host"),
					api.Count(len(site.Guests), "guest"), period)
				for _, w := range notes {
					v.Screen.Printf("note: %s\n", w)
				}
			})
		},
	}
}

// stranded returns a note for each set of guests that could not be moved away from a failing host.
func stranded(site config.Site) []string {
	list := []string{}
	for _, group := range slices.Sorted(maps.Keys(site.Stranded())) {
		list = append(list,
			fmt.Sprintf("guests %s of group %s occupy every server that could run them, so they have nowhere to go "+
				"when a host is drained or fails; add a server, or set automation.share_host: maintenance",
				strings.Join(site.Stranded()[group], " and "), group))
	}
	for _, host := range slices.Sorted(maps.Keys(site.OnOneServer())) {
		server, _ := site.Host(host)
		list = append(list,
			fmt.Sprintf("host %s is the only server with hypervisor: %s, "+
				"so no other server can take %s when it is drained or fails; add a server with that hypervisor",
				host, server.Hypervisor, strings.Join(site.OnOneServer()[host], " and ")))
	}
	return list
}

func (p Program) versionCommand(v *localCommands) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "print the version of this program",
		Args:  commands.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return v.Answer("release", p.Version, func() { v.Screen.Printf("bumpless %s\n", p.Version) })
		},
	}
}

func (p Program) completionCommand() *cobra.Command {
	return &cobra.Command{
		Use:       "completion SHELL",
		Short:     "print a completion script for bash, zsh or fish",
		ValidArgs: []string{"bash", "zsh", "fish"},
		Long: "`make install` installs the scripts for all three shells. For the current shell only, run\n" +
			"`source <(bumpless completion bash)`. Completing guest and host names needs root and a running daemon.",
		RunE: func(c *cobra.Command, args []string) error {
			shell := ""
			if len(args) == 1 {
				shell = args[0]
			}
			// Bypass the Screen, which would replace the tabs in the scripts.
			switch out := p.Out; shell {
			case "bash":
				return c.Root().GenBashCompletionV2(out, true)
			case "zsh":
				return c.Root().GenZshCompletion(out)
			case "fish":
				return c.Root().GenFishCompletion(out, true)
			}
			return commands.Misuse("completion: pass bash, zsh or fish")
		},
	}
}
