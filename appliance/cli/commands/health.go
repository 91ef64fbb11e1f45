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
)

// healthStatus maps the worst health state to the exit status. An unknown state counts as a warning.
var healthStatus = map[health.State]int{
	health.OK:       Done,
	health.Unknown:  Warned,
	health.Degraded: Warned,
	health.Failing:  Failed,
}

func (v *Runner) healthCommand() *cobra.Command {
	var all, local bool
	root := ""
	c := &cobra.Command{
		Use:   "health [HOST]",
		Short: "show the hardware health of the hosts",
		Args:  AtMost("HOST"),
		Long: `failing:  the hardware is damaged; move the host's guests away.
degraded: the host still works, but with less redundancy or less accurate time.
unknown:  a sensor or the host does not answer.
` + "`" + v.Prefix + "help thresholds` lists the thresholds." + `

Exit status: 0 ok; 1 a host is failing; 4 a host is degraded or unknown.`,
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			r := api.HealthRequest{Host: strings.Join(args, "")}
			if local || root != "" {
				if r.Host != "" {
					return Misuse("health: pass HOST or --local, not both")
				}
				if !slices.ContainsFunc([]string{"sys", "proc", "dev"}, func(name string) bool {
					_, err := os.Stat(filepath.Join(cmp.Or(root, "/"), name))
					return err == nil
				}) {
					return Misuse("health: %s contains none of sys, proc and dev: "+
						"pass the folder that they were copied to with --root FOLDER", root)
				}
				return v.showHealth([]api.HostHealth{localHealth(c.Context(), root)}, all, true)
			}
			var list []api.HostHealth
			err := v.Call(c.Context(), func(ctx context.Context, b api.Conn) (err error) {
				list, err = api.GetHealth.Call(ctx, b, r)
				return err
			})
			if err != nil {
				if status, _ := classifyError(err); status == Failed && v.Machine {
					return fmt.Errorf("%w; `bumpless health --local` checks this machine without a daemon", err)
				}
				return err
			}
			return v.showHealth(list, all, r.Host != "")
		},
	}
	c.Flags().BoolVar(&all, "all", false, "also show healthy values")
	if v.Machine {
		c.Flags().BoolVar(&local, "local", false,
			"read this machine's sensors now; needs no daemon and no configuration")
		c.Flags().StringVar(&root, "root", "",
			"like --local, but read a copy of a machine's /sys, /proc and /dev in this `folder`")
	}
	c.AddCommand(v.acceptFindingCommand())
	return c
}

func (v *Runner) acceptFindingCommand() *cobra.Command {
	var r api.AcceptRequest
	c := &cobra.Command{
		Use:   "accept HOST COMPONENT",
		Short: "tolerate one finding, until it gets worse",
		Long: `An accepted finding raises no alarm and does not affect where guests run. It counts again when its
state gets worse, or when its count of errors grows. The acceptance is stored in the configuration.`,
		Args:              AtMost("HOST", "COMPONENT"),
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) < 2 {
				return Misuse("health accept: pass the HOST and the COMPONENT, as `%shealth` shows them", v.Prefix)
			}
			r.Host, r.Component = args[0], args[1]
			return Submit(c.Context(), v, "health", api.AcceptFinding, r)
		},
	}
	c.Flags().StringVar(&r.Rule, "rule", "", "the finding's `rule`, if the component has several findings")
	c.Flags().BoolVar(&r.Withdraw, "withdraw", false, "make the finding count again")
	c.Flags().StringVar(&r.Reason, "reason", "", "`text` for the configuration's history")
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the request, but change nothing")
	return c
}

func (v *Runner) showHealth(list []api.HostHealth, all, details bool) error {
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
