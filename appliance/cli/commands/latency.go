package commands

import (
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/host/latency"
)

func (v *Runner) latencyCommand() *cobra.Command {
	seconds, local := 10, false
	var cpus []int
	c := &cobra.Command{
		Use:   "latency HOST",
		Short: "measure the wake-up latency of a host's CPUs, like cyclictest",
		Args:  AtMost("HOST"),
		Long: "It measures the guests' CPUs (guest_cpus), or all CPUs if none are reserved for guests. Guests\n" +
			"keep running. An hour under load gives a more reliable result than a minute.\n\n" +
			"Exit status: 0 ok; 1 the measurement failed; 4 the latency exceeds what protection vendors allow.",
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if seconds < 1 || seconds > api.MaxLatencySeconds {
				return Misuse("host latency: --seconds %d, want 1 to %d", seconds, api.MaxLatencySeconds)
			}
			if local {
				return v.localLatency(c.Context(), cpus, time.Duration(seconds)*time.Second)
			}
			if err := v.RequireArgs(c, args, AServer); err != nil {
				return err
			}
			client, err := v.Open()
			if err != nil {
				return err
			}
			var list []latency.CPU
			r := api.LatencyRequest{Host: args[0], Seconds: seconds}
			err = v.Follow(func(onLine func(api.Progress)) error {
				return api.MeasureLatency.Call(c.Context(), client, r, func(p api.Progress) {
					if list = p.CPUs; !p.Final && !v.JSON {
						onLine(p)
					}
				})
			})
			if len(list) == 0 { // otherwise the list has the errors
				return err
			}
			return v.showLatency(list)
		},
	}
	c.Flags().IntVar(&seconds, "seconds", seconds, "duration of the measurement")
	if v.Machine {
		c.Flags().BoolVar(&local, "local", false, "measure this machine, without a daemon; needs root")
		c.Flags().IntSliceVar(&cpus, "cpu", nil, "with --local: measure this `CPU`; can be repeated")
	}
	return Needs(api.MeasureLatency.Route, c)
}

func (v *Runner) showLatency(list []latency.CPU) error {
	if err := v.Answer("latency", list, func() { output.PrintLatency(v.Screen, list) }); err != nil {
		return err
	}
	status := Done
	for _, c := range list {
		switch {
		case c.Error != "":
			return &Ended{Status: Failed}
		case c.MaxUs > latency.VendorsUs:
			status = Warned
		}
	}
	if status != Done {
		return &Ended{Status: status}
	}
	return nil
}
