//go:build linux

package commands

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/flows/setup"
)

// SiteCommand returns `site` with its subcommands for a blank machine. base returns the Machine, the HostFile, the
// Release and the Password prompt. The flags that name files exist only if v.Machine is set.
func (v *Runner) SiteCommand(base func() setup.Setup) *cobra.Command {
	return Under("site", Needs(api.Init.Route, v.createSiteCommand(base)), Needs(api.Init.Route, v.joinCommand(base)))
}

// setupFlags are the flags of `site create` and `site join`.
type setupFlags struct {
	setup.Options
	yes          bool
	passwordFile string
}

func (v *Runner) addSetupFlags(c *cobra.Command) *setupFlags {
	o, f := &setupFlags{}, c.Flags()
	f.StringVar(&o.Name, "name", "", "this host's `name`; default: the machine's host name")
	f.StringVar(&o.LanA, "lan-a", "", "the `port` in LAN A, its address, or PORT=ADDRESS/BITS")
	f.StringVar(&o.LanB, "lan-b", "", "the `port` in LAN B, as for --lan-a, or none")
	f.StringVar(&o.Management, "management", "", "the `port` in the management network, as for --lan-a, or none")
	f.StringVar(&o.Bus, "bus", "", "the `port` or the bridge of the station bus")
	f.IntVar(&o.MemoryMiB, "memory-mib", 0, "the memory for guests, in `MiB`")
	f.StringVar(&o.Watchdog, "watchdog", "", "the watchdog's `device`")
	f.BoolVar(&o.Softdog, "softdog", false, "use the kernel's software watchdog, which is only fit for a trial")
	f.BoolVar(&o.yes, "yes", false, "accept each proposed answer")
	f.BoolVar(&o.DryRun, "dry-run", false, "check the answers, but change nothing")
	if v.Machine {
		f.StringVar(&o.DefaultsFile, "defaults", "",
			"a site `file` with the directories, a new site's settings, and the host that --name names")
		f.StringVar(&o.HostCertFile, "host-cert", "", "a `file` with this host's certificate from an offline CA")
		f.BoolVar(&o.NoStart, "no-start", false, "do not start the daemon")
	}
	return o
}

func (v *Runner) newSetup(s setup.Setup, o *setupFlags) setup.Setup {
	s.Options, s.Printf = o.Options, v.Screen.Printf
	if v.JSON {
		s.Printf = func(string, ...any) {}
	} else if !o.yes {
		s.Ask = v.Ask
	}
	if o.passwordFile != "" {
		s.Password = func(context.Context) (string, error) {
			text, err := os.ReadFile(o.passwordFile)
			return strings.TrimRight(string(text), "\r\n"), err
		}
	}
	return s
}

func (v *Runner) createSiteCommand(base func() setup.Setup) *cobra.Command {
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "make this machine the first server of a new site",
		Long: `It asks for this host's settings and for the first user, creates the site's CA, and starts the daemon.
It then prints the tokens for the second server and the witness. Repeat it after a failure.
With --no-start, start the daemon yourself and then repeat it.`,
		Args: AtMost("NAME"),
	}
	o := v.addSetupFlags(c)
	c.Flags().StringVar(&o.User, "user", "", "the `name` of the first user, who gets the role ENGINEER")
	c.Flags().StringVar(&o.Accel, "accel", "", "the `accelerator`, kvm or tcg; default: kvm if this machine has it")
	if v.Machine {
		c.Flags().StringVar(&o.passwordFile, "password-file", "", "a `file` with the first user's password")
		c.Flags().StringVar(&o.CACertFile, "ca-cert", "", "a `file` with the certificate of an offline CA")
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Misuse("site create: NAME is missing; pass the name of the substation")
		}
		r, err := v.newSetup(base(), o).Create(c.Context(), args[0])
		if err != nil {
			return setupError(c.Context(), err)
		}
		return v.Answer("setup", r, func() { v.printSetup(r, "start the daemon, and repeat this command") })
	}
	return c
}

func (v *Runner) joinCommand(base func() setup.Setup) *cobra.Command {
	c := &cobra.Command{
		Use:   "join TOKEN",
		Short: "make this machine a host of a site",
		Long: "TOKEN comes from `bumpless site create` or `bumpless host token`. Its case and its dashes do not " +
			"matter.\n" +
			"The command asks for this host's settings, unless it replaces a host. Repeat it after a failure.",
		Args: cobra.ArbitraryArgs, // a user may type spaces between the groups
	}
	o := v.addSetupFlags(c)
	c.Flags().BoolVar(&o.Witness, "witness", false, "join as a witness, which votes but runs no guests")
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Misuse("site join: TOKEN is missing; run `%shost token` on a server of the site", v.Prefix)
		}
		r, err := v.newSetup(base(), o).Join(c.Context(), strings.Join(args, ""))
		if err != nil {
			return setupError(c.Context(), err)
		}
		return v.Answer("setup", r, func() { v.printSetup(r, "start the daemon") })
	}
	return c
}

// setupError returns the error of `site create` or `site join`. After Ctrl-C, the error of the interrupted step
// would blame the network or the daemon.
func setupError(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) || errors.Is(err, context.Canceled) {
		return errors.New("interrupted: repeat the same command to finish the setup of this machine")
	}
	return err
}

// printSetup shows the result of `site create` or `site join`. afterPrepared is the next step if the daemon is not
// started.
func (v *Runner) printSetup(r setup.Result, afterPrepared string) {
	printf, host := v.Screen.Printf, "host "+r.Host+", a "+r.Role+" of site "+r.Site
	switch r.Outcome {
	case setup.Planned:
		printf("This machine would become %s. Nothing was changed.\n", host)
		return
	case setup.Prepared:
		printf("This machine is set up as %s. Now %s.\n", host, afterPrepared)
		return
	case setup.Unchanged:
		printf("This machine is already %s. Nothing was changed.\n", host)
	default:
		printf("\nThis machine is now %s.\n", host)
	}
	for _, t := range r.Tokens {
		v.printToken(t)
	}
	if r.Hosts < 3 && len(r.Tokens) == 0 {
		printf("A failover needs 3 hosts. Join the next machine. If you have no token for it, run `%shost token` on "+
			"a server, with --witness for a witness.\n", v.Prefix)
	}
	if r.Role == "server" && !r.OfflineCA {
		printf("\nOn your laptop, run this command, "+
			"and compare the CA's fingerprint:\n    bumpless user login %s\n    %s\n",
			r.Address, r.Fingerprint)
	}
}
