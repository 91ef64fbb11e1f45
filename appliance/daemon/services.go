package daemon

import (
	"context"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/control"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/daemon/monitor"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/monitor/frontends"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/daemon/storage/disks"
	"bumpless/appliance/daemon/storage/replication"
	"bumpless/appliance/support/doctor"
)

// services returns everything that the daemon runs.
func (d *Daemon) services(server *apiServer, mux *api.Mux, o Options) []service.Service {
	upgrade := monitor.Program{Link: program, Release: d.release}
	rollbacks := control.Rollbacks{Self: d.self.Name, Socket: api.MachineSocket, State: d.loop.State}
	list := []service.Service{
		{Name: "event-loop", Run: d.runLoop, Critical: true},
		{Name: "actions", Run: d.actions.tasks.Run, Critical: true},
		{Name: "watchdog", Run: d.runWatchdog, Critical: true},
		{Name: "cluster-state", Run: infallible(d.followLog), Critical: true},
		{Name: "election-timeout", Run: infallible(d.followElectionTimeout)},
		{Name: "api-socket", Run: server.serveLocal, Critical: true},
		{Name: "api-network", Run: server.serveRemote, Critical: true},

		{Name: "config", Run: d.config.Run},
		{Name: "config-bootstrap", Run: func(ctx context.Context) error {
			return d.config.Bootstrap(ctx, d.raft, d.loop.Await)
		}},
		{Name: "config-seal", Run: infallible(func(ctx context.Context) { d.config.KeepSealed(ctx, d.raft, d.submit) })},
		{Name: "api-management", Run: func(ctx context.Context) error { return d.serveManagement(ctx, server) }},
		{Name: "authority", Run: d.authority.Run},
		{Name: "trust-file", Run: d.trust.Save},
		{Name: "trust-connections", Run: d.enforceTrust(server)},
		{Name: "trust-certificates", Run: func(ctx context.Context) error { return d.trust.Record(ctx, d.raft) }},
		{
			Name: "membership",
			Run: d.poll(d.rejection(), alarm.Schedule{
				First:    2 * time.Second,
				Interval: 2 * time.Second,
				Timeout:  10 * time.Second,
			}),
		},
		{Name: "neighbours", Run: d.cluster.WatchNeighbours},
		{Name: "lan-interfaces", Run: infallible(d.keepNeighbours)},
		{Name: "bus-port", Run: d.poll(d.busPort(), alarm.Schedule{Interval: 2 * time.Second, Timeout: 10 * time.Second})},
		{Name: "leadership", Run: infallible(d.cluster.WatchLeadership)},
		{Name: "fences", Run: d.fences.Run},
		{Name: "wake-for-quorum", Run: d.fences.WakeForQuorum},

		{Name: "alarms", Run: infallible(d.control.WatchAlarms)},
		{Name: "views", Run: infallible(d.control.PublishViews)},
		{Name: "latched-alarms", Run: infallible(d.control.SaveAlarms)},
		{Name: "supervisor", Run: d.supervisor.Run},
		{Name: "hardware", Run: func(ctx context.Context) error { return d.hardware.Run(ctx, d.alarms) }},
		{Name: "program", Run: d.poll(upgrade, alarm.Schedule{Interval: 10 * time.Second, Timeout: 10 * time.Second})},
		// Delay the first check until the host has replayed its Raft log, which shows the alarms that were already
		// raised.
		{
			Name: "rollbacks",
			Run: d.poll(rollbacks, alarm.Schedule{
				First:    15 * time.Second,
				Interval: time.Minute,
				Timeout:  10 * time.Second,
			}),
		},
		// Delay the first comparison of the servers' CPUs, because the guests need the CPU time when the daemon starts.
		{
			Name: "cpu-models",
			Run: d.poll(d.cpus, alarm.Schedule{
				First:    10 * time.Second,
				Interval: 30 * time.Second,
				Timeout:  time.Minute,
			}),
		},

		{Name: "audit", Run: infallible(d.auditor.Run)},
		{
			Name: "audit-alarms",
			Run:  d.poll(d.auditor, alarm.Schedule{Interval: 2 * time.Second, Timeout: 20 * time.Second}),
		},
		{Name: "audit-checks", Run: infallible(d.auditor.Check)},
		{Name: "outbox", Run: infallible(d.outbox.Run)},

		{Name: "blackouts", Run: d.presence.Run},
		{Name: "records", Run: d.recorder.Run},
		{Name: "record-sync", Run: infallible(d.recorder.CatchUp)},
		{Name: "move-costs", Run: infallible(d.recorder.PublishCosts)},
		{Name: "operations", Run: mux.Operations().Run},
		{Name: "drill-schedule", Run: infallible(func(ctx context.Context) { d.drills.RunSchedule(ctx, mux) })},
		{Name: "orphaned-drills", Run: infallible(d.drills.EndOrphanedDrills)},
	}
	for _, check := range doctor.Sources(d.config.Live, d.self.Name) {
		schedule := alarm.Schedule{Interval: 10 * time.Second, Timeout: 10 * time.Second}
		list = append(list, service.Service{Name: "check-" + check.Name(), Run: d.poll(check, schedule)})
	}
	if d.self.Role == config.Server {
		list = append(list, d.guestServices()...)
		list = append(list, service.Service{Name: "lacks", Run: infallible(func(ctx context.Context) {
			d.control.ReportLacks(ctx, d.submit)
		})})
	}
	deps := frontends.Deps{Log: d.log.With("part", "frontends"), Config: d.config.Live, Self: d.self.Name, Alarms: d.alarms}
	deps.AuthenticateWeb = mux.AuthenticateWeb
	deps.Outbox, deps.Revocations = d.outbox, d.trust.Revocations
	deps.AuthenticateCertificate = server.server.Authenticate
	for _, spec := range frontends.Specs(deps) {
		runner := &frontends.Runner{Deps: deps, Spec: spec, Mux: mux}
		if !spec.NoAlarms {
			d.tester.Runners = append(d.tester.Runners, runner)
		}
		list = append(list, service.Service{Name: "frontend-" + spec.Name, Run: runner.Run})
	}
	for _, f := range o.Frontends {
		list = append(list, service.Service{Name: f.Name, Run: func(ctx context.Context) error {
			return f.Run(ctx, d.config.Live, d.self.Name, mux, d.log.With("part", f.Name))
		}})
	}
	return list
}

// guestServices returns the services that only a server needs.
func (d *Daemon) guestServices() []service.Service {
	busBridge := func() string { return d.config.Host(d.self.Name).BusBridge }
	bridges := monitor.NewBridges(d.instances.Bridges, busBridge, d.instances.OnBridge, d.alarms, d.log)
	often := alarm.Schedule{Interval: time.Second / 2, Timeout: 5 * time.Second}
	storage := alarm.Schedule{Interval: 2 * time.Second, Timeout: 30 * time.Second}
	load := monitor.NewLoad(d.config.Live, d.self.Name, d.instances.Processes, d.cluster.PublishLoad)
	return []service.Service{
		{Name: "instances", Run: infallible(d.instances.ObserveRegularly), Critical: true},
		{Name: "moves", Run: d.moves.Run, Critical: true},

		{Name: "tokens", Run: infallible(d.control.ForgetSpentTokens)},
		{Name: "firmware-state", Run: d.firmware.Run},
		{Name: "reservations", Run: d.instances.Reserve},
		{Name: "disks", Run: infallible(d.disks.Run)},
		{
			Name: "set-aside",
			Run:  d.poll(disks.SetAside{Service: d.disks}, alarm.Schedule{Interval: time.Second, Timeout: time.Minute}),
		},
		{Name: "replication", Run: d.replicas.Run},
		{Name: "disk-errors", Run: d.poll(&replication.DiskErrors{Keeper: d.replicas}, storage)},
		{Name: "disk-space", Run: d.poll(replication.DiskSpace{Keeper: d.replicas}, storage)},
		{Name: "guest-agents", Run: d.agents.Run},
		{Name: "backup-schedule", Run: infallible(d.backups.RunSchedule)},
		{Name: "backup-captures", Run: infallible(d.backups.RemoveCaptures)},
		{Name: "backup-alarms", Run: d.poll(d.backups, alarm.Schedule{Interval: time.Second, Timeout: time.Minute})},
		{Name: "bridges", Run: bridges.Keep},
		{Name: "port-filters", Run: func(ctx context.Context) error { return d.instances.FilterPorts(ctx, d.alarms) }},

		{Name: "bus-reachability", Run: bridges.Listen},
		{Name: "streams", Run: d.streams.Run},
		{Name: "bus-probe", Run: d.streams.Probe},
		{Name: "guest-events", Run: d.supervisor.Listen},
		{Name: "heartbeats", Run: d.heartbeats.Run},
		{Name: "stream-definitions", Run: d.poll(d.streams, often)},
		{Name: "runs-twice", Run: d.poll(d.presence, often)},
		{Name: "split-brain", Run: d.arbiter().Run},
		{
			Name: "guest-processes",
			Run: d.poll(instances.Fallbacks{Host: d.instances}, alarm.Schedule{
				Interval: 10 * time.Second,
				Timeout:  5 * time.Second,
			}),
		},
		{Name: "load", Run: load.Run},
		{
			Name: "vcpu-wait",
			Run: d.poll(d.vcpus, alarm.Schedule{
				First:    time.Second,
				Interval: 5 * time.Second,
				Timeout:  5 * time.Second,
			}),
		},
		{
			Name: "guest-settings",
			Run: d.poll(instances.OutdatedSettings{Host: d.instances}, alarm.Schedule{
				Interval: time.Second,
				Timeout:  5 * time.Second,
			}),
		},
	}
}

func (d *Daemon) runLoop(ctx context.Context) error {
	d.loop.Run(ctx, d.do)
	return nil
}

func (d *Daemon) runWatchdog(ctx context.Context) error {
	d.watchdog.Run(ctx, d.loop.Post)
	return nil
}

func (d *Daemon) busPort() monitor.BusPort {
	return monitor.BusPort{Host: func() config.Host { return d.config.Host(d.self.Name) }}
}

// poll returns the Run function of a service that reads a source of alarms.
func (d *Daemon) poll(s alarm.Source, t alarm.Schedule) func(context.Context) error {
	return infallible(func(ctx context.Context) { d.alarms.Watch(ctx, s, t) })
}

// infallible returns the Run function of a service that handles all its errors itself.
func infallible(run func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		run(ctx)
		return nil
	}
}
