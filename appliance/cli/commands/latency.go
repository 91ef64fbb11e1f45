package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/output"
	"bumpless/appliance/host/latency"
)

func (v *Verbs) latencyCommand() *cobra.Command {
	seconds, local := 10, false
	var cpus []int
	c := &cobra.Command{Use: "latency HOST", Short: "measure how late a host's CPUs wake up, as cyclictest does", Args: AtMost("HOST"),
		Long: "It measures the CPUs of the guests (guest_cpus), or all where the guests have none of their\nown. Guests run on. An hour under load tells more than a minute.\n\n" +
			"Exit status: 0 fine; 1 nothing was measured; 4 a CPU was later than vendors of protection allow.",
		ValidArgsFunction: v.Complete(ServerNames),
		RunE: func(c *cobra.Command, args []string) error {
			if seconds < 1 || seconds > api.MaxLatencySeconds {
				return Misuse("latency: --seconds %d, want 1 to %d", seconds, api.MaxLatencySeconds)
			}
			if local {
				return v.latencyHere(c.Context(), cpus, time.Duration(seconds)*time.Second)
			}
			if err := v.Need(c, args, AServer); err != nil {
				return err
			}
			client, err := v.Open()
			if err != nil {
				return err
			}
			var list []latency.CPU
			err = api.MeasureLatency.Call(c.Context(), client, api.LatencyRequest{Host: args[0], Seconds: seconds}, func(l api.LatencyLine) {
				if list = l.CPUs; !l.Final && !v.JSON {
					v.Screen.Printf("%s is measured for %d s\n", args[0], seconds)
				}
			})
			if err != nil {
				return err
			}
			return v.showLatency(list)
		}}
	c.Flags().IntVar(&seconds, "seconds", seconds, "how long")
	if v.Machine {
		c.Flags().BoolVar(&local, "local", false, "measure this machine, without a daemon; needs root")
		c.Flags().IntSliceVar(&cpus, "cpu", nil, "with --local: this `CPU`; can be repeated")
	}
	return c
}

// latencyHere measures this machine's CPUs, all of them if none are named.
func (v *Verbs) latencyHere(ctx context.Context, cpus []int, long time.Duration) error {
	if len(cpus) == 0 {
		var usable unix.CPUSet
		if err := unix.SchedGetaffinity(0, &usable); err != nil {
			return fmt.Errorf("find this machine's CPUs: %w", err)
		}
		for cpu := range len(usable) * 64 {
			if usable.IsSet(cpu) {
				cpus = append(cpus, cpu)
			}
		}
	}
	return v.showLatency(latency.Measure(ctx, cpus, long))
}

func (v *Verbs) showLatency(list []latency.CPU) error {
	if err := v.Answer("latency", "latency", list, func() { output.PrintLatency(v.Screen, list) }); err != nil {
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
