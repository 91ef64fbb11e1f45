package cluster

import (
	"log/slog"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/watchdog/health"
)

// newTestMember returns a Member without a Raft log or peers.
func newTestMember(t *testing.T) *Member {
	timing := agent.DefaultTiming()
	return &Member{
		Deps: Deps{
			Log:    slog.New(slog.DiscardHandler),
			Config: config.NewLive(config.Site{Timing: config.Blank().Timing}),
			Self:   "host-a",
			Role:   replicated.Server,
			Loop: loop.New(agent.New(agent.Config{Self: "host-a", Role: replicated.Server, Timing: timing},
				clock.Now())),
			WatchdogErr: func() error { return nil },
			Alarms:      alarm.NewRegistry("host-a", slog.New(slog.DiscardHandler)),
			Sensors:     func() (_ health.Report, _ time.Time, _ bool) { return },
		},
	}
}
