package sensors

import (
	"context"

	"github.com/prometheus/procfs"

	"bumpless/watchdog/health"
)

// pressure is a Source for the share of time in which tasks were stalled (PSI, Documentation/accounting/psi.rst).
type pressure struct{ root }

func (p *pressure) Name() string { return "pressure" }

func (p *pressure) Read(context.Context) (list []health.Observation, err error) {
	fs, err := procfs.NewFS(p.path("proc"))
	if err != nil {
		return nil, absent("%v", err)
	}
	for _, resource := range []string{"cpu", "memory", "io"} {
		stats, err := fs.PSIStatsForResource(resource)
		if err == nil && stats.Some != nil {
			list = append(list, health.Observation{Rule: "pressure", Component: resource, Value: stats.Some.Avg60})
		}
	}
	if len(list) == 0 {
		return nil, absent("the kernel does not measure resource pressure; boot with `psi=1`")
	}
	return list, nil
}
