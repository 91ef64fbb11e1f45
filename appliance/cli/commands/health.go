package commands

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
	"bumpless/watchdog/health"
	"bumpless/watchdog/sensors"
)

// healthStatus of the worst state. What is not known is not fine.
var healthStatus = map[health.State]int{health.OK: Done, health.Unknown: Warned, health.Degraded: Warned, health.Failing: Failed}

func (v *Verbs) healthCommand() *cobra.Command {
	var all, local bool
	root := ""
	c := &cobra.Command{Use: "health [HOST]", Short: "the hosts' hardware: what fails, what is worn, what nothing is known of", Args: AtMost("HOST"),
		Long: `failing: the host shows damage, and its guests are better moved away. degraded: it serves
on with less redundancy or time. unknown: something does not answer. ` + "`" + v.Prefix + `help thresholds` + "`" + `
has the thresholds.

Exit status: 0 ok; 1 a host is failing; 4 one is degraded or unknown.`,
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			r := api.HealthRequest{Host: strings.Join(args, "")}
			if local || root != "" {
				if r.Host != "" {
					return Misuse("health: say HOST or --local, not both")
				}
				if !slices.ContainsFunc([]string{"sys", "proc", "dev"}, func(name string) bool {
					_, err := os.Stat(filepath.Join("/", root, name))
					return err == nil
				}) {
					return Misuse("health: %s holds none of sys, proc and dev: say --root FOLDER, the folder that they were copied to", root)
				}
				return v.showHealth([]api.HostHealth{lookHere(c.Context(), root)}, all, true)
			}
			var list []api.HostHealth
			err := v.Call(c.Context(), func(ctx context.Context, b api.Conn) (err error) {
				list, err = api.GetHealth.Call(ctx, b, r)
				return err
			})
			if err != nil {
				if status, _ := verdict(err); status == Failed && v.Machine {
					return fmt.Errorf("%w; `bumpless health --local` looks at this machine without a daemon", err)
				}
				return err
			}
			return v.showHealth(list, all, r.Host != "")
		}}
	c.Flags().BoolVar(&all, "all", false, "show what is fine too")
	if v.Machine {
		c.Flags().BoolVar(&local, "local", false, "look at this machine now; needs neither a daemon nor a site file")
		c.Flags().StringVar(&root, "root", "", "as --local, for a copy of a machine's /sys, /proc and /dev below this `folder`")
	}
	return c
}

// lookHere is this machine, or a copy of one's files.
func lookHere(ctx context.Context, root string) api.HostHealth {
	name, err := os.Hostname()
	if root != "" || err != nil {
		name = cmp.Or(root, "this machine")
	}
	return api.HostHealth{Host: name, Report: sensors.Look(ctx, sensors.Options{Root: root})}
}

func (v *Verbs) showHealth(list []api.HostHealth, all, details bool) error {
	if err := v.Answer("health", "health", list, func() {
		for i, h := range list {
			if i > 0 {
				v.Screen.Printf("\n")
			}
			output.PrintHealth(v.Screen, h, all, details)
		}
	}); err != nil {
		return err
	}
	worst := health.OK
	for _, h := range list {
		worst = health.Worse(worst, h.State)
	}
	if status := healthStatus[worst]; status != Done {
		return &Ended{status}
	}
	return nil
}
