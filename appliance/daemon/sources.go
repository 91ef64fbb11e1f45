package daemon

import (
	"context"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/monitor"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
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
		load := monitor.Load{Root: n.self.HealthFixture, Every: loadEvery(n.site.Automation), Addresses: []string{n.self.LanA, n.self.LanB}, Guests: n.copies.Processes, Tell: n.cluster.TellLoad}
		go load.Run(ctx)
	}
	poll := time.Duration(n.site.Health.PollS) * time.Second
	n.orders.Hardware.Tell = func(h plan.Health) { n.loop.Post(ctx, agent.HealthObserved{Health: h}) }
	watch(n.orders.Hardware, alarm.Schedule{First: min(poll, 2*time.Second), Every: poll, Limit: 2 * sensors.Limit})
	watch(n.orders.VCPUs, alarm.Schedule{First: time.Second, Every: 5 * time.Second, Limit: 5 * time.Second})
	// First: the daemon's start is for its guests.
	watch(n.orders.CPUs, alarm.Schedule{First: 10 * time.Second, Every: 30 * time.Second, Limit: time.Minute})
}

// loadEvery gives the leader some 30 samples before it may move a guest for a load.
func loadEvery(a config.Automation) time.Duration {
	return min(10*time.Second, time.Duration(a.SustainedLoadS)*time.Second/30)
}
