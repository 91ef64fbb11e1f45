package sensors

import (
	"context"
	"errors"
	"fmt"

	"bumpless/watchdog/fence"
	"bumpless/watchdog/health"
)

// Source of observations.
type Source interface {
	Name() string
	// Read what there is now. ErrAbsent: this machine does not have it.
	Read(ctx context.Context) ([]health.Observation, error)
}

// ErrAbsent is what a source says that has nothing to read on this machine.
var ErrAbsent = errors.New("not present here")

func absent(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrAbsent, fmt.Sprintf(format, args...))
}

// Options say what of a machine is read.
type Options struct {
	// Root of the files that are read; "" for /.
	Root string
	// StateDir whose room and write latency count; "" for none.
	StateDir string
	// Links that the site uses, asked in each poll; nil: every port of the machine that has had
	// a link.
	Links func() []Link
	// BMC of this machine over the LAN, for what it does not say in-band. Its Kind is "" where
	// there is none.
	BMC fence.Config
	// Watch also what leaves a mark on the machine while it is watched: the kernel's trace of
	// machine checks. For a daemon, and not for a single look.
	Watch bool
}

// All sources, in the order in which they are shown.
func All(o Options) []Source {
	at := root(o.Root)
	list := []Source{&memory{at}, &nvme{at}, &sata{at}, &hwmon{at}, &localBMC{root: at}, &pcie{root: at}, newLinks(at, o.Links), &ptp{at}, &pressure{at}}
	if o.Watch {
		list = append(list, &machineChecks{root: at})
	}
	if hasSensors(o.BMC) {
		list = append(list, &remoteBMC{config: o.BMC})
	}
	if o.StateDir != "" {
		list = append(list, &storage{o.StateDir})
	}
	return list
}
