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
	"bumpless/appliance/pki"
	"bumpless/migrate/link"
	"bumpless/migrate/relay"
)

// relayFlags are the options of `bumpless relay`, and of the verbs below it.
type relayFlags struct {
	relay.Options
	file string // the configuration file
}

func (r *relayFlags) add(f *pflag.FlagSet) {
	r.Options = relay.Defaults()
	f.StringVar(&r.file, "config", "", "read flags from this `file` too: a line each, as `peer = 10.0.2.2`; the command line wins")
	f.StringVar(&r.Peer, "peer", "", "the relay at the other site: `host` or host:port")
	f.StringVar(&r.PeerName, "peer-name", "", "the `name` in its certificate; default: that of --peer")
	f.StringVar(&r.Listen, "listen", r.Listen, "where the peer connects: `address`:port")
	f.IntVar(&r.Intercept, "intercept", r.Intercept, "the `port` of this host to which the rule redirects migrations")
	f.StringSliceVar(&r.Hosts, "hosts", nil, "hypervisors at the other site, `addresses` or networks; default: the peer's own address")
	f.StringSliceVar(&r.Serve, "serve", nil, "`addresses` or networks here that the peer may reach; default: this host's own")
	f.StringSliceVar(&r.Ports, "ports", r.Ports, "`ports` of migrations; the default is libvirt's and Proxmox's")
	f.StringSliceVar(&r.Forward, "forward", nil, "`LISTEN=TARGET`: carry what connects to LISTEN here to TARGET there, without any rule")
	f.BoolVar(&r.Transparent, "transparent", false, "this is a router between the hypervisors: it needs tproxy and keeps their addresses")
	f.IntVar(&r.Connections, "connections", r.Connections, "`number` of parallel connections for data, 1 to 64")
	f.IntVar(&r.MemoryMiB, "memory-mib", r.MemoryMiB, "memory for all migrations together, in `MiB`")
	f.IntVar(&r.RateMbitPerS, "rate-mbit", 0, "send at most so many `Mbit/s`; 0: what the path carries")
	f.IntVar(&r.ReserveMbitPerS, "reserve-mbit", 0, "keep so many `Mbit/s` of --rate-mbit for this host's other traffic")
	f.DurationVar(&r.MaxStop, "max-stop", 0, "roll a migration back whose guest is stopped for longer, as `300ms`; 0: never")
	f.StringVar(&r.Status, "status-socket", r.Status, "the `path` at which `bumpless relay status` asks")
}

// load the configuration file, and check that there is a peer.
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
		return commands.Misuse("relay: say --peer HOST, the relay at the other site")
	}
	return nil
}

// setFlags that the command line does not have to what a configuration file says.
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

func (p Program) relayCommand(v *verbs, t *target) *cobra.Command {
	var r relayFlags
	var install bool
	level, format := "info", "text"
	c := &cobra.Command{Use: "relay --peer HOST", Short: "make live migrations of libvirt, QEMU and Proxmox to another site fast; needs nothing else of Bumpless", Args: commands.NothingMore,
		Long: `One runs at each site, with the other one as its --peer. Neither hypervisor nor guest is
changed. ` + "`bumpless pki pair DIR HERE THERE`" + ` makes the two certificates; --cert names this
host's, with its key and ca.crt beside it.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := r.load(c); err != nil {
				return err
			}
			if t.cert == "" {
				return commands.Misuse("relay: say --cert FILE, this host's certificate (`bumpless pki pair DIR HERE THERE` makes two)")
			}
			handler, err := p.logTo(level, format)
			if err != nil {
				return err
			}
			r.Log = slog.New(handler)
			r.TLS = link.Files{Cert: t.cert, Key: cmp.Or(t.key, strings.TrimSuffix(t.cert, ".crt")+".key"), CA: cmp.Or(t.ca, filepath.Join(filepath.Dir(t.cert), "ca.crt"))}
			r.CRL = filepath.Join(filepath.Dir(r.TLS.CA), pki.RevocationFile)
			return relay.Run(c.Context(), r.Options, install)
		}}
	r.add(c.PersistentFlags())
	c.Flags().BoolVar(&install, "install", false, "set the nftables rule that redirects migrations, and take it back at the end (root)")
	c.Flags().StringVar(&level, "log-level", level, "debug, info, warn or error")
	c.Flags().StringVar(&format, "log-format", format, "text or json")
	c.AddCommand(v.relayStatusCommand(&r), v.relayRulesCommand(&r))
	return c
}

func (v *verbs) relayStatusCommand(r *relayFlags) *cobra.Command {
	return &cobra.Command{Use: "status", Short: "the migrations that leave this host: progress, rates, the guest's stop, what was saved", Args: commands.NothingMore,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), commands.CallWait)
			defer cancel()
			s, err := relay.Ask(ctx, r.Status)
			if err != nil {
				return err
			}
			return v.Answer("relay", "relay", s, func() { output.PrintRelay(v.Screen, s) })
		}}
}

func (v *verbs) relayRulesCommand(r *relayFlags) *cobra.Command {
	var remove bool
	c := &cobra.Command{Use: "rules", Short: "the nftables rule that has migrations go through the relay, for `nft -f -`", Args: commands.NothingMore,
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
			return v.Answer("relay", "rules", text, func() { v.Screen.Print(text) })
		}}
	c.Flags().BoolVar(&remove, "remove", false, "take back what a `bumpless relay --install` has set that was killed")
	return c
}
