package cli

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/terminal"
	"bumpless/appliance/config"
)

func (p Program) setupCommand(v *localCommands, t *target) *cobra.Command {
	force := false
	c := &cobra.Command{
		Use:   "setup FILE",
		Short: "prepare this host for its first start, from a site file",
		Long: `Run it once on each host, as root. It writes the host file, which has only what the host needs to
reach the cluster, and saves FILE as the initial configuration. ` + "`bumpless init`" + ` commits that to the
cluster. After that, FILE is not read again: use ` + "`bumpless config edit` or `bumpless config apply FILE`.",
		Args: commands.AtMost("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return commands.Misuse("setup: FILE is missing; run `bumpless setup FILE` with the site file")
			}
			site, err := terminal.Interruptible(t.ctx, func() (config.Site, error) { return config.Load(args[0]) })
			if err == nil {
				site, err = expandSCD(site, filepath.Dir(args[0]))
			}
			if err != nil {
				return err
			}
			if _, err := p.FailoverDelay(site); err != nil {
				return fmt.Errorf("site file %s: %w", args[0], err)
			}
			err = config.Setup(t.hostFilePath(), site, force)
			if errors.Is(err, config.ErrAlreadyMember) {
				return api.Refusef("already-exists",
					"%v: change it with `bumpless config apply %s`, or pass --force to set this host up again", err,
					args[0])
			}
			if err != nil {
				return err
			}
			return v.Answer("setup", "host_file", t.hostFilePath(), func() {
				v.Screen.Printf("wrote %s for site %s; run `bumpless doctor`, start or restart the daemon, "+
					"and run `bumpless init` on one host of a new site\n", t.hostFilePath(), site.Site)
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false,
		"replace the configuration that this host has saved; the cluster's configuration later overrides it")
	return c
}
