package commands

import (
	"cmp"
	"context"
	"fmt"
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

func (v *Runner) showHostCommand() *cobra.Command {
	var all, local bool
	c := &cobra.Command{
		Use:   "show [HOST]",
		Short: "show the hardware health and the fence devices of the hosts",
		Args:  AtMost("HOST"),
		Long: `failing:  the hardware is damaged; move the host's guests away.
degraded: the host still works, but with less redundancy or less accurate time.
unknown:  a sensor or the host does not answer.
` + "`" + v.Prefix + "help thresholds` lists the thresholds." + `

A fence device (a BMC or a power strip) proves that an unreachable host is off. Its guests then fail
over without the failover delay. The host that answers this command reads the devices.

Exit status: 0 ok; 1 a host is failing; 4 a host is degraded or unknown.`,
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			r := api.HealthRequest{Host: strings.Join(args, "")}
			if local {
				if r.Host != "" {
					return Misuse("host show: pass HOST or --local, not both")
				}
				return v.showHealth([]api.HostHealth{localHealth(c.Context())}, all, true)
			}
			list, err := Get(c.Context(), v, api.GetHealth, r)
			if err != nil {
				if status, _ := classifyError(err); status == Failed && v.Machine {
					return fmt.Errorf("%w; `bumpless host show --local` checks this machine without a daemon", err)
				}
				return err
			}
			verdict := v.showHealth(list, all, r.Host != "") // an unreachable fence device takes seconds
			return cmp.Or(v.showFences(c.Context(), r.Host), verdict)
		},
	}
	c.Flags().BoolVar(&all, "all", false, "also show healthy values")
	if v.Machine {
		c.Flags().BoolVar(&local, "local", false,
			"read this machine's sensors now; needs no daemon and no configuration")
	}
	return c
}

func (v *Runner) showHealth(list []api.HostHealth, all, details bool) error {
	if err := v.Answer("health", list, func() {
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

// showFences shows the fence device of a host, or of all hosts if host is "".
func (v *Runner) showFences(ctx context.Context, host string) error {
	list, err := Get(ctx, v, api.ListFences, api.Nothing{})
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(f api.Fence) bool { return host != "" && f.Host != host })
	return v.Answer("fences", list, func() { output.PrintFences(v.Screen, list) })
}
