package cli

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/flows/update"
	"bumpless/image/bundle"
)

func (p Program) updateCommand(v *localCommands, t *target) *cobra.Command {
	var dryRun, again, force, downgrade bool
	c := &cobra.Command{
		Use:   "update [BUNDLE]",
		Short: "update the site's appliances to a new version, one host at a time",
		Args:  commands.AtMost("BUNDLE"),
		Long: "Each host is drained, updated, rebooted and returned to service before the next host starts.\n" +
			"Guests keep running. The update stops at the first unexpected condition; run the same command\n" +
			"again to continue. It needs the role ENGINEER, because it both drains and installs.\n" +
			"Without BUNDLE, it shows the versions on each host.",
		RunE: func(c *cobra.Command, args []string) error {
			run, err := t.update(v, args, again)
			if err != nil {
				return err
			}
			run.Force, run.Downgrade = force, downgrade
			site := run.Survey(c.Context())
			if len(args) == 0 {
				return v.Answer("hosts", site.Hosts, func() { PrintVersions(v.Screen, site) })
			}
			if dryRun {
				if err := run.CheckPartners(c.Context(), site); err != nil {
					return err
				}
				step := update.Next(site)
				return v.Answer("step", step, func() {
					PrintVersions(v.Screen, site)
					v.Screen.Printf("next: %s\n", step)
				})
			}
			if err := run.All(c.Context()); err != nil && c.Context().Err() != nil {
				return errors.New("the update is interrupted, and a host may be out of service: repeat the command to " +
					"continue; `bumpless operation list` shows a drain that goes on")
			} else if err != nil {
				return err
			}
			return v.Answer("updated", run.Version, func() {
				v.Screen.Printf("every host runs version %s\n", run.Version)
			})
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the next step, but change nothing")
	c.Flags().BoolVar(&force, "force", false,
		"update even if a guest's partner is not able to trip, which is recorded, or if a replica keeps failing")
	c.Flags().BoolVar(&again, "retry", false, "also install on hosts that have rolled this version back before")
	c.Flags().BoolVar(&downgrade, "downgrade", false, "allow a version that is older than a host's present version")
	return commands.Needs(api.InstallBundle.Route, c)
}

// update prepares an update with the bundle file in args. Without a bundle, the result can only read the hosts'
// versions.
func (t *target) update(v *localCommands, args []string, again bool) (*update.Run, error) {
	site, err := t.load()
	if err != nil {
		return nil, err
	}
	r := &update.Run{
		Clients:     map[string]api.Conn{},
		Site:        site,
		Retry:       again,
		StepTimeout: update.DefaultStepTimeout,
		OnStep: func(step update.Step) {
			// the final result reports the outcome
			_ = v.Answer("step", step, func() { v.Screen.Printf("%s\n", step) })
		},
	}
	for _, h := range site.Hosts {
		if r.Clients[h.Name], err = t.at(h.Name); err != nil {
			return nil, err
		}
	}
	if len(args) == 0 {
		return r, nil
	}
	f, err := os.Open(args[0])
	if err != nil {
		return nil, err
	}
	r.Bundle = f // stays open until the program exits
	// The signature is not checked here: each host verifies it with the keys that it trusts.
	m, err := bundle.Peek(f)
	r.Version = m.Version
	return r, err
}
