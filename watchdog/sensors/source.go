package sensors

import (
	"context"
	"errors"
	"fmt"

	"bumpless/watchdog/health"
)

// Source reads one kind of hardware sensor.
type Source interface {
	Name() string
	// Read returns the current values. It returns ErrAbsent if this machine lacks the hardware.
	Read(ctx context.Context) ([]health.Observation, error)
}

// ErrAbsent is returned by a Source whose hardware is not present on this machine.
var ErrAbsent = errors.New("not present here")

func absent(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrAbsent, fmt.Sprintf(format, args...))
}

// Options selects the sensors to read.
type Options struct {
	// Root is the directory that holds sys, proc and dev. The empty string means /.
	Root string
	// StateDir, if not empty, is the directory whose free space and write latency are monitored.
	StateDir string
	// Links returns the network interfaces to monitor, and is called in each poll. If it is nil, all ports that have
	// had a link are monitored.
	Links func() []Link
	// Watch enables the tracing of machine checks, which leaves a trace instance in the kernel. Set it in the daemon,
	// but not for a one-time check.
	Watch bool
}

// All returns the sources that o selects, in display order.
func All(o Options) []Source {
	at := root(o.Root)
	list := []Source{
		&memory{at}, &nvme{at}, &sata{at}, &hwmon{at, map[string]bool{}}, &localBMC{root: at}, &pcie{root: at},
		newLinks(at, o.Links), &ptp{at}, &pressure{at},
	}
	if o.Watch {
		list = append(list, &machineChecks{root: at})
	}
	if o.StateDir != "" {
		list = append(list, &storage{o.StateDir})
	}
	return list
}
