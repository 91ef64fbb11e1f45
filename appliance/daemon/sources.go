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
	"bumpless/watchdog/health"
	"bumpless/watchdog/sensors"
)

// watchSources begins to read everything that this host observes of itself. It does
// not wait for them when the daemon ends: a source may hang.
func (n *Node) watchSources(ctx context.Context) {
	o := &alarm.Observer{Warnings: n.warnings}
	watch := func(s alarm.Source, t alarm.Schedule) { go o.Watch(ctx, s, t) }
	watch(&monitor.Certificates{Cert: n.certs.files.Cert, CA: n.certs.files.CA, Log: n.log}, alarm.Schedule{Every: time.Minute, Limit: 10 * time.Second})
	if replicated.Role(n.self.Role) == replicated.Server {
		load := monitor.Load{Root: n.self.HealthFixture, Every: loadEvery(n.site.Automation), Addresses: []string{n.self.LanA, n.self.LanB}, Guests: n.copies.Processes, Tell: n.cluster.TellLoad}
		go load.Run(ctx)
	}
	poll := time.Duration(n.site.Health.PollS) * time.Second
	n.orders.Hardware.Tell = func(r health.Report) { n.loop.Post(ctx, agent.HealthObserved{Health: healthFacts(r)}) }
	watch(n.orders.Hardware, alarm.Schedule{First: min(poll, 2*time.Second), Every: poll, Limit: 2 * sensors.Limit})
	watch(n.orders.VCPUs, alarm.Schedule{First: time.Second, Every: 5 * time.Second, Limit: 5 * time.Second})
	// First: the daemon's start is for its guests.
	watch(n.orders.CPUs, alarm.Schedule{First: 10 * time.Second, Every: 30 * time.Second, Limit: time.Minute})
}

// healthFacts is what the log needs of a report: it stays the same while the causes do.
func healthFacts(r health.Report) plan.Health {
	h := plan.Health{State: plan.HealthState(r.State)}
	for _, f := range r.Findings {
		h.Findings = append(h.Findings, plan.Finding{Source: f.Source, State: plan.HealthState(f.State), Cause: f.Cause, Text: f.Component + ": " + f.What})
	}
	return h
}

// loadEvery gives the leader some 30 samples before it may move a guest for a load.
func loadEvery(a config.Automation) time.Duration {
	return min(10*time.Second, time.Duration(a.SustainedLoadS)*time.Second/30)
}
