package cli

import (
	"os"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/cli/update"
	"bumpless/image/bundle"
)

// updatePatience with a single thing that is waited for: a host that is on trial has
// five minutes to become healthy, and may start several times.
const updatePatience = 20 * time.Minute

func (p Program) updateCommand(v *verbs, t *target) *cobra.Command {
	var status, dryRun, again bool
	c := &cobra.Command{Use: "update [BUNDLE]", Short: "bring the site's appliances to a new version, one host at a time", Args: commands.AtMost("BUNDLE"),
		Long: "Each host is emptied, updated, restarted and taken back into service before the next\none's turn. The update stops at the first surprise; the same command goes on where it\nstopped. Guests keep running. It wants --cert of an ENGINEER or INSTALLER who may\ndrain, so ENGINEER.",
		RunE: func(c *cobra.Command, args []string) error {
			run, err := t.update(v, args, again)
			if err != nil {
				return err
			}
			site := run.Look(c.Context())
			if status || len(args) == 0 {
				return v.Answer("update", "hosts", site.Hosts, func() { PrintVersions(v.Screen, site) })
			}
			if dryRun {
				step := update.Next(site)
				return v.Answer("update", "step", step, func() {
					PrintVersions(v.Screen, site)
					v.Screen.Printf("next: %s\n", step)
				})
			}
			if err := run.All(c.Context()); err != nil {
				return err
			}
			return v.Answer("update", "updated", run.Version, func() { v.Screen.Printf("every host runs version %s\n", run.Version) })
		}}
	c.Flags().BoolVar(&status, "status", false, "say which versions the hosts have, and do nothing")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "say what would come next, and do nothing")
	c.Flags().BoolVar(&again, "retry", false, "also on hosts that have given this version up")
	return c
}

// update of the site with a bundle; without one it can only look.
func (t *target) update(v *verbs, args []string, again bool) (*update.Run, error) {
	site, err := t.load()
	if err != nil {
		return nil, err
	}
	r := &update.Run{Clients: map[string]api.Conn{}, Site: site, Again: again, Patience: updatePatience, Tell: func(step update.Step) {
		_ = v.Answer("update", "step", step, func() { v.Screen.Printf("%s\n", step) }) // the last answer tells how it ended
	}}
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
	r.Bundle = f // read until the program ends
	// Each host proves the signature by the keys that it trusts.
	m, err := bundle.Peek(f)
	r.Version = m.Version
	return r, err
}
