//go:build linux

package cli

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/identity/pki"
	"bumpless/migrate/link"
	"bumpless/migrate/relay"
)

// relayFlags holds the options of `bumpless relay` and its subcommands.
type relayFlags struct {
	relay.Options
	file string // the configuration file
}

func (r *relayFlags) add(f *pflag.FlagSet) {
	r.Options = relay.Defaults()
	f.StringVar(&r.file, "config", "",
		"also read flags from this `file`, one on each line, such as `peer = 10.0.2.2`; "+
			"the command line takes precedence")
	f.StringVar(&r.Peer, "peer", "", "the relay at the other site: `host` or host:port")
	f.StringVar(&r.PeerName, "peer-name", "", "the `name` in the peer's certificate; default: the host of --peer")
	f.StringVar(&r.Listen, "listen", r.Listen, "the `address`:port on which to accept the peer's connections")
	f.IntVar(&r.Intercept, "intercept", r.Intercept, "the local `port` to which the nftables rule redirects migrations")
	f.StringSliceVar(&r.Hosts, "hosts", nil,
		"hypervisors at the other site, `addresses` or networks; default: the peer's own address")
	f.StringSliceVar(&r.Serve, "serve", nil,
		"local `addresses` or networks that the peer may reach; default: this host's own")
	f.StringSliceVar(&r.Ports, "ports", r.Ports, "`ports` that migrations use; the default covers libvirt and Proxmox")
	f.StringSliceVar(&r.Forward, "forward", nil,
		"`LISTEN=TARGET`: forward connections from LISTEN here to TARGET at the other site, without an nftables rule")
	f.BoolVar(&r.Transparent, "transparent", false,
		"run on a router between the hypervisors and preserve their addresses; needs tproxy")
	f.IntVar(&r.Connections, "connections", r.Connections, "`number` of parallel connections for data, 1 to 64")
	f.IntVar(&r.MemoryMiB, "memory-mib", r.MemoryMiB, "memory for all migrations together, in `MiB`")
	f.IntVar(&r.RateMbitPerS, "rate-mbit", 0, "maximum send rate in `Mbit/s`; 0 means no limit")
	f.IntVar(&r.ReserveMbitPerS, "reserve-mbit", 0, "`Mbit/s` of --rate-mbit to reserve for this host's other traffic")
	f.DurationVar(&r.MaxStop, "max-stop", 0,
		"roll a migration back if its guest is stopped for longer than this, such as `300ms`; 0 means never")
	f.StringVar(&r.Status, "status-socket", r.Status, "`path` of the unix socket for `bumpless relay status`")
}

// load reads the configuration file, if there is one, and checks that a peer is set.
func (r *relayFlags) load(c *cobra.Command) error {
	if r.file != "" {
		b, err := os.ReadFile(r.file)
		if err != nil {
			return fmt.Errorf("read the relay's configuration: %w", err)
		}
		if err := setFlags(c, r.file, string(b)); err != nil {
			return err
		}
	}
	if r.Peer == "" {
		return commands.Misuse("relay: pass --peer HOST, the relay at the other site")
	}
	return nil
}

// setFlags sets flags from the text of a configuration file. Flags that were given on the command line keep their
// values.
func setFlags(c *cobra.Command, file, text string) error {
	given := map[string]bool{}
	c.Flags().Visit(func(f *pflag.Flag) { given[f.Name] = true })
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		f := c.Flags().Lookup(name)
		switch {
		case !ok:
			return commands.Misuse("%s:%d: %.80q: want NAME = VALUE", file, i+1, line)
		case f == nil || name == "config" || name == "help":
			return commands.Misuse("%s:%d: there is no flag --%.80s", file, i+1, name)
		case given[name]:
			continue
		}
		if err := f.Value.Set(value); err != nil {
			return commands.Misuse("%s:%d: %s: %v", file, i+1, name, err)
		}
	}
	return nil
}

func (p Program) relayCommand(v *localCommands, t *target) *cobra.Command {
	var r relayFlags
	var install bool
	level, format := "info", "text"
	c := &cobra.Command{
		Use:   "relay --peer HOST",
		Short: "speed up libvirt, QEMU and Proxmox live migrations to another site; works standalone",
		Args:  commands.NoArgs,
		Long: `Run one relay at each site, with the other relay as its --peer. Hypervisors and guests need no
changes. ` + "`bumpless pki issue ADDRESS RELAY --ca-dir DIR`" + ` creates a certificate. --cert names this
host's certificate; its key and ca.crt must be in the same folder.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := r.load(c); err != nil {
				return err
			}
			if t.cert == "" {
				return commands.Misuse("relay: pass --cert FILE, this host's certificate (`bumpless pki issue " +
					"ADDRESS RELAY --ca-dir DIR` creates one for each relay)")
			}
			handler, err := p.logTo(level, format)
			if err != nil {
				return err
			}
			r.Log = slog.New(handler)
			r.TLS = link.Files{
				Cert: t.cert,
				Key:  cmp.Or(t.key, strings.TrimSuffix(t.cert, ".crt")+".key"),
				CA:   cmp.Or(t.ca, filepath.Join(filepath.Dir(t.cert), "ca.crt")),
			}
			r.CRL = filepath.Join(filepath.Dir(r.TLS.CA), pki.RevocationFile)
			return relay.Run(c.Context(), r.Options, install)
		},
	}
	r.add(c.PersistentFlags())
	c.Flags().BoolVar(&install, "install", false,
		"install the nftables rule that redirects migrations, and remove it on exit (needs root)")
	c.Flags().StringVar(&level, "log-level", level, "debug, info, warn or error")
	c.Flags().StringVar(&format, "log-format", format, "text or json")
	c.AddCommand(v.relayStatusCommand(&r), v.relayRulesCommand(&r))
	return c
}

func (v *localCommands) relayStatusCommand(r *relayFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "show the outgoing migrations: progress, rates, guest downtime and saved traffic",
		Args:  commands.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), commands.CallTimeout)
			defer cancel()
			s, err := relay.Ask(ctx, r.Status)
			if err != nil {
				return err
			}
			return v.Answer("relay", s, func() { output.PrintRelay(v.Screen, s) })
		},
	}
}

func (v *localCommands) relayRulesCommand(r *relayFlags) *cobra.Command {
	var remove bool
	c := &cobra.Command{
		Use:   "rules",
		Short: "print the nftables rule that redirects migrations to the relay, for `nft -f -`",
		Args:  commands.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if remove {
				return relay.RemoveRules()
			}
			if err := r.load(c); err != nil {
				return err
			}
			text, err := r.Rules()
			if err != nil {
				return err
			}
			return v.Answer("rules", text, func() { v.Screen.Print(text) })
		},
	}
	c.Flags().BoolVar(&remove, "remove", false,
		"remove the rule that a killed relay has left behind")
	return c
}
