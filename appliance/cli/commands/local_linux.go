package commands

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/host/latency"
	"bumpless/watchdog/sensors"
)

// localLatency measures the given CPUs of this machine, or all of them if cpus is empty.
func (v *Runner) localLatency(ctx context.Context, cpus []int, long time.Duration) error {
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

// localHealth reads this machine's sensors.
func localHealth(ctx context.Context) api.HostHealth {
	name, err := os.Hostname()
	if err != nil {
		name = "this machine"
	}
	return api.HostHealth{Host: name, Report: sensors.CheckOnce(ctx, sensors.Options{})}
}
