package daemon

import (
	"context"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/daemon/monitor"
	"bumpless/ha/replicated"
	"bumpless/watchdog/sensors"
)

// watchSources begins to read everything that this host observes of itself. It does
// not wait for them when the daemon ends: a source may hang.
func (n *Node) watchSources(ctx context.Context) {
	go n.orders.WatchAlarms(ctx)
	watch := func(s alarm.Source, t alarm.Schedule) { go n.alarms.Watch(ctx, s, t) }
	watch(&monitor.Certificates{Cert: n.certs.files.Cert, CA: n.certs.files.CA, Log: n.log}, alarm.Schedule{Every: time.Minute, Limit: 10 * time.Second})
	if replicated.Role(n.self.Role) == replicated.Server {
		go config.Follow(ctx, n.config.Live, loadInterval, func(ctx context.Context, interval time.Duration) error {
			load := monitor.Load{Root: n.self.HealthFixture, Every: interval, Addresses: []string{n.self.LanA, n.self.LanB}, Guests: n.copies.Processes, Tell: n.cluster.TellLoad}
			load.Run(ctx)
			return nil
		})
	}
	go config.Follow(ctx, n.config.Live, healthSchedule, func(ctx context.Context, t alarm.Schedule) error {
		n.alarms.Watch(ctx, n.orders.Hardware, t)
		return nil
	})
	watch(instances.OutdatedSettings{Host: n.copies}, alarm.Schedule{Every: time.Second, Limit: 5 * time.Second})
	watch(n.orders.VCPUs, alarm.Schedule{First: time.Second, Every: 5 * time.Second, Limit: 5 * time.Second})
	// First: the daemon's start is for its guests.
	watch(n.orders.CPUs, alarm.Schedule{First: 10 * time.Second, Every: 30 * time.Second, Limit: time.Minute})
}

// loadInterval returns the time between two load samples. The leader gets about 30 before it may move a guest.
func loadInterval(s *config.Snapshot) time.Duration {
	return min(10*time.Second, time.Duration(s.Automation.SustainedLoadS)*time.Second/30)
}

func healthSchedule(s *config.Snapshot) alarm.Schedule {
	poll := time.Duration(s.Health.PollS) * time.Second
	return alarm.Schedule{First: min(poll, 2*time.Second), Every: poll, Limit: 2 * sensors.Limit}
}
