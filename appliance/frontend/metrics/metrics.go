// Package metrics is the front end that serves the view to Prometheus. It also holds the alert rules and the Grafana
// dashboard.
//
// Every metric is a function of one view. A value that is not known has no series, and an old view gives only the
// metrics that report its age, so nothing looks healthy that may not be.
package metrics

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/frontend"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/watchdog/health"
)

// Metric describes one metric. It is a counter if its name ends in _total, and otherwise a gauge.
type Metric struct {
	Name   string
	Labels []string
	Scope  Scope
	Help   string

	collect func(source, emit)
}

// Scope states how the values of different hosts relate.
type Scope string

// The scopes of a metric.
const (
	Site   Scope = "site"   // every host reports the whole site
	Host   Scope = "host"   // each host reports its own observation
	Always Scope = "always" // like Host, but also reported while the view is old
)

// Counter reports whether the metric is a counter.
func (m Metric) Counter() bool { return strings.HasSuffix(m.Name, "_total") }

// source is what one scrape reports.
type source struct {
	frontend.Snapshot
	// serverExpiry is the end of the certificate with which the front end identifies itself.
	serverExpiry time.Time
}

// emit adds one series.
type emit func(value float64, labels ...string)

func (e emit) flag(value bool, labels ...string) {
	if value {
		e(1, labels...)
	} else {
		e(0, labels...)
	}
}

// state adds a series for each state, with the state as its last label. Only the series of the present state is 1.
func (e emit) state(present string, states []string, labels ...string) {
	for _, s := range append(slices.Clip(states), present) { // the collector drops the duplicate
		e.flag(s == present, append(slices.Clip(labels), s)...)
	}
}

func metric(name, labels string, scope Scope, help string, collect func(source, emit)) Metric {
	return Metric{"bumpless_" + name, strings.Fields(labels), scope, help, collect}
}

func seconds(ms int64) float64 { return float64(ms) / 1000 }

// All lists the metrics.
var All = slices.Concat(siteMetrics, hostMetrics, sensorMetrics, guestMetrics, standbyMetrics, historyMetrics)

var siteMetrics = []Metric{
	metric("view_fresh", "", Always,
		"1 if the host's view of the site is younger than 5 s. While it is 0, almost all other metrics are absent.",
		func(s source, e emit) { e.flag(s.Fresh) }),
	metric("view_age_seconds", "", Always, "Age of the host's view of the site. Absent before the first view.",
		func(s source, e emit) {
			if s.View != nil {
				e(time.Since(s.MadeAt).Seconds())
			}
		}),
	metric("build_info", "site_name host version", Always, "Always 1. The labels identify the host and its release.",
		func(s source, e emit) {
			if s.View != nil {
				e(1, s.Site, s.Host, s.Release)
			}
		}),
	metric("alarm_active", "id subject priority state", Site,
		"1 for each alarm. The state is new, acknowledged, shelved, or hidden by the alarm of its cause.",
		func(s source, e emit) {
			for _, a := range slices.Concat(s.Alarms, s.Suppressed) {
				e(1, string(a.ID), a.Subject.String(), string(a.Priority), a.State())
			}
		}),
	metric("alarms", "priority", Site, "Number of alarms that are neither hidden nor shelved.", func(s source, e emit) {
		count := map[api.Priority]float64{}
		for _, a := range s.Alarms {
			count[a.Priority]++
		}
		for _, p := range api.Priorities {
			e(count[p], string(p))
		}
	}),
	metric("site_redundant", "", Site,
		"1 if every host, LAN and guest works, and the loss of one server would cause no avoidable outage.",
		func(s source, e emit) { e.flag(s.Redundancy.Redundant) }),
	metric("failover_delay_seconds", "", Site, "Time until the guests of an unreachable server start on another server.",
		func(s source, e emit) { e(s.FailoverDelayS) }),
	metric("has_leader", "", Host, "1 if the host knows a Raft leader.",
		func(s source, e emit) { e.flag(s.Leader != "") }),
	metric("leader_changes_total", "", Host, "Changes of the Raft leader that the host has seen.",
		func(s source, e emit) { e(float64(s.History.LeaderChanges)) }),
	metric("log_applied_index", "", Host, "Index of the newest Raft log entry that the host has applied.",
		func(s source, e emit) { e(float64(s.Index)) }),
	metric("lease_remaining_seconds", "", Host, "Time for which the server may still run guests. Absent on a witness.",
		func(s source, e emit) {
			if isServer(s.View) {
				e(s.LeaseLeftS)
			}
		}),
	metric("group_state", "group state", Site,
		"1 for the state of a redundancy group: protected, degraded, unprotected or unknown.", func(s source, e emit) {
			states := []string{
				string(api.GroupProtected), string(api.GroupDegraded), string(api.GroupUnprotected), string(api.GroupUnknown),
			}
			for _, g := range s.Groups {
				e.state(string(g.State), states, g.Name)
			}
		}),
	metric("group_members", "group", Site, "Number of members of a redundancy group.", func(s source, e emit) {
		for _, g := range s.Groups {
			e(float64(g.Members), g.Name)
		}
	}),
	metric("group_members_able", "group", Site, "Number of members of a redundancy group that are able to trip.",
		func(s source, e emit) {
			for _, g := range s.Groups {
				e(float64(g.Able), g.Name)
			}
		}),
}

func isServer(v *api.View) bool {
	return slices.ContainsFunc(v.Hosts, func(h api.HostStatus) bool {
		return h.Name == v.Host && h.Role == replicated.Server
	})
}

func perHost(f func(source, api.HostStatus, emit)) func(source, emit) {
	return func(s source, e emit) {
		for _, h := range s.Hosts {
			f(s, h, e)
		}
	}
}

func perServer(mib func(api.HostStatus) int) func(source, emit) {
	return perHost(func(_ source, h api.HostStatus, e emit) {
		if h.Role == replicated.Server {
			e(float64(mib(h))*(1<<20), h.Name)
		}
	})
}

func perPath(f func(p api.PathStatus, e emit, labels ...string)) func(source, emit) {
	return func(s source, e emit) {
		for _, peer := range s.Paths {
			for i, p := range peer.Paths {
				f(p, e, peer.Host, api.LANName(i))
			}
		}
	}
}

var healthStates = []string{string(health.OK), string(health.Unknown), string(health.Degraded), string(health.Failing)}

var hostMetrics = []Metric{
	metric("host_service", "host state", Site,
		"1 for the service state of a host: "+strings.Join(api.ServiceStates, ", ")+".",
		perHost(func(_ source, h api.HostStatus, e emit) { e.state(h.State(), api.ServiceStates, h.Name) })),
	metric("host_health", "host state", Site,
		"1 for the health of a host's hardware: ok, degraded, failing, or unknown, as while the host does not answer.",
		perHost(func(s source, h api.HostStatus, e emit) {
			e.state(string(s.HealthOf(h.Name).State), healthStates, h.Name)
		})),
	metric("host_votes", "host", Site, "1 if a host is a Raft voter.",
		perHost(func(_ source, h api.HostStatus, e emit) { e.flag(h.Votes, h.Name) })),
	metric("host_loss_tolerated", "host", Site,
		"1 if the site would keep its quorum and its protection if this server were lost now. Absent if unknown.",
		func(s source, e emit) {
			for _, l := range s.IfLost {
				if l.Gap != plan.GapUnknown {
					e.flag(l.Tolerated, l.Host)
				}
			}
		}),
	metric("host_guest_memory_bytes", "host", Site, "Memory of a server for guests.",
		perServer(func(h api.HostStatus) int { return h.MemoryMiB })),
	metric("host_guest_memory_free_bytes", "host", Site, "Memory of a server that further guests could use.",
		perServer(func(h api.HostStatus) int { return h.FreeMemoryMiB })),
	metric("path_up", "peer lan", Host, "1 if the last request to another host over one LAN got a complete response.",
		perPath(func(p api.PathStatus, e emit, labels ...string) { e.flag(p.Up, labels...) })),
	metric("path_round_trip_seconds", "peer lan", Host, "Duration of that request. Absent while the path is down.",
		perPath(func(p api.PathStatus, e emit, labels ...string) {
			if p.Up {
				e(p.RoundTripMs/1000, labels...)
			}
		})),
	metric("certificate_expiry_timestamp_seconds", "use", Host,
		"When a certificate expires. The use is host, authority, or management for the front ends' certificate.",
		func(s source, e emit) {
			for _, c := range s.Certificates {
				e(seconds(c.AtMs), c.Use)
			}
			e(float64(s.serverExpiry.Unix()), "management")
		}),
}

// findings returns the results of all health rules on the answering host.
func findings(s source) []health.Finding {
	r := s.HealthOf(s.Host)
	return slices.Concat(r.Findings, r.Accepted, r.Healthy)
}

// reading returns the values of the given health rules, multiplied by factor.
func reading(factor float64, rules ...string) func(source, emit) {
	return func(s source, e emit) {
		for _, f := range findings(s) {
			if slices.Contains(rules, f.Rule) && f.State != health.Unknown {
				e(f.Value*factor, f.Source, f.Component)
			}
		}
	}
}

var sensorMetrics = []Metric{
	metric("sensor_state", "source component rule state", Host,
		"1 for the result of a health rule for one component: ok, degraded, failing or unknown.",
		func(s source, e emit) {
			for _, f := range findings(s) {
				e.state(string(f.State), healthStates, f.Source, f.Component, f.Rule)
			}
		}),
	metric("temperature_celsius", "source component", Host, "Temperature of a component.",
		reading(1, "temperature", "board_temperature")),
	metric("disk_wear_ratio", "source component", Host, "Used part of an NVMe disk's rated life.",
		reading(0.01, "nvme_used")),
	metric("storage_free_bytes", "source component", Host, "Free space of a file system that the host needs.",
		reading(1<<20, "disk_free")),
	metric("storage_write_seconds", "source component", Host, "Duration of a synchronous test write.",
		reading(1e-3, "disk_write")),
	metric("ptp_offset_seconds", "source component", Host,
		"Absolute offset of the clock from the PTP grandmaster. Absent without a grandmaster.", func(s source, e emit) {
			if !slices.ContainsFunc(findings(s), func(f health.Finding) bool { return f.Rule == "ptp_source" && f.Value != 0 }) {
				reading(1e-9, "ptp_offset")(s, e)
			}
		}),
}

func perGuest(f func(api.Guest, api.GuestHistory, emit)) func(source, emit) {
	return func(s source, e emit) {
		for _, g := range s.Guests {
			f(g, s.History.Guests[g.Name], e)
		}
	}
}

func perStream(value func(api.StreamStatus) float64) func(source, emit) {
	return func(s source, e emit) {
		for _, g := range s.Streams {
			for _, stream := range g.Streams {
				e(value(stream), g.Guest, stream.Kind, stream.Ref)
			}
		}
	}
}

var guestMetrics = []Metric{
	metric("guest_info", "guest host group condition", Site,
		"Always 1. The labels give the guest's server, its redundancy group and its condition, such as able or silent.",
		perGuest(func(g api.Guest, _ api.GuestHistory, e emit) {
			e(1, g.Name, g.Owner, g.Group, string(cmp.Or(g.Condition, api.ConditionUnknown)))
		})),
	metric("guest_wanted", "guest", Site, "1 if a guest should run.",
		perGuest(func(g api.Guest, _ api.GuestHistory, e emit) { e.flag(g.WantRunning, g.Name) })),
	metric("guest_able", "guest", Site, "1 if a guest is known to be able to trip.",
		perGuest(func(g api.Guest, _ api.GuestHistory, e emit) { e.flag(g.Condition == api.ConditionAble, g.Name) })),
	metric("guest_moving", "guest", Site, "1 while a guest is being moved.",
		perGuest(func(g api.Guest, _ api.GuestHistory, e emit) { e.flag(g.Move != "", g.Name) })),
	metric("guest_instance_running", "guest", Host,
		"1 if the host's hypervisor runs an instance of a guest, whatever the cluster has decided.",
		perGuest(func(g api.Guest, _ api.GuestHistory, e emit) { e.flag(g.LocalState == agent.Running, g.Name) })),
	metric("guest_budget_seconds", "guest", Site, "Longest blackout that a move of a guest may cause.",
		perGuest(func(g api.Guest, _ api.GuestHistory, e emit) { e(seconds(int64(g.BudgetMs)), g.Name) })),
	metric("guest_replica_usable", "guest", Site,
		"1 if a guest could fail over to the replica of its local disks. Absent if it needs no replica.",
		perGuest(func(g api.Guest, _ api.GuestHistory, e emit) {
			if g.Replica != nil || g.WantsReplica {
				e.flag(g.Replica != nil && g.Replica.Usable(), g.Name)
			}
		})),
	metric("guest_cpu_wait_ratio", "guest", Host,
		"Part of the last few seconds in which a guest's vCPUs waited for a CPU. Only its own server reports it.",
		func(s source, e emit) {
			for _, g := range s.Streams {
				if g.VCPUWaitPercent != nil {
					e(*g.VCPUWaitPercent/100, g.Guest)
				}
			}
		}),
	metric("stream_on_time", "guest kind ref", Host,
		"1 if a GOOSE stream, a Sampled Values stream or a heartbeat is known to be on time and valid.",
		perStream(func(s api.StreamStatus) float64 {
			if s.State == "on-time" {
				return 1
			}
			return 0
		})),
	metric("stream_frames_total", "guest kind ref", Host, "Frames of a stream that the host has received.",
		perStream(func(s api.StreamStatus) float64 { return float64(s.Frames) })),
	metric("stream_missed_total", "guest kind ref", Host, "Frames or samples that were missing from a stream.",
		perStream(func(s api.StreamStatus) float64 { return float64(s.Missed) })),
	metric("stream_late_total", "guest kind ref", Host, "Deadlines that a stream has missed.",
		perStream(func(s api.StreamStatus) float64 { return float64(s.Late) })),
}

var outcomes = []plan.Outcome{
	plan.Moved, plan.RolledBack, plan.Refused, plan.Failed, plan.Cancelled,
}

func lastMove(value func(api.PastMove) float64) func(source, emit) {
	return perGuest(func(g api.Guest, past api.GuestHistory, e emit) {
		if m := past.LastMove; m != nil && m.BlackoutMs != nil {
			e(value(*m), g.Name)
		}
	})
}

var historyMetrics = []Metric{
	metric("moves_total", "guest outcome", Site,
		"Moves of a guest by their outcome: moved, rolled-back, refused, failed or cancelled.",
		perGuest(func(g api.Guest, past api.GuestHistory, e emit) {
			for _, o := range outcomes {
				e(float64(past.Moves[o]), g.Name, string(o))
			}
		})),
	metric("moves_over_budget_total", "guest", Site, "Moves whose blackout on the station bus exceeded the budget.",
		perGuest(func(g api.Guest, past api.GuestHistory, e emit) { e(float64(past.OverBudget), g.Name) })),
	metric("move_last_blackout_seconds", "guest", Site,
		"Blackout of a guest's last move, from its signed record. Absent if it was not measured.",
		lastMove(func(m api.PastMove) float64 { return *m.BlackoutMs / 1000 })),
	metric("move_last_budget_seconds", "guest", Site, "Budget of that move.",
		lastMove(func(m api.PastMove) float64 { return m.BudgetMs / 1000 })),
	metric("move_last_timestamp_seconds", "guest", Site, "When that move ended.",
		lastMove(func(m api.PastMove) float64 { return seconds(m.EndedMs) })),
	metric("failovers_total", "guest", Site, "Restarts of a guest after its instance was lost.",
		perGuest(func(g api.Guest, past api.GuestHistory, e emit) { e(float64(past.Failovers), g.Name) })),
	metric("drill_last_timestamp_seconds", "kind", Site, "When the last drill of a kind ended. Absent if none has run.",
		func(s source, e emit) {
			for kind, d := range s.History.Drills {
				e(seconds(d.LastMs), kind)
			}
		}),
	metric("drill_last_pass_timestamp_seconds", "kind", Site,
		"When a drill of a kind last passed. Absent if none has passed.", func(s source, e emit) {
			for kind, d := range s.History.Drills {
				if d.LastPassedMs != 0 {
					e(seconds(d.LastPassedMs), kind)
				}
			}
		}),
	metric("refusals_total", "category", Host,
		"Refusals in the host's audit trail. The category access has the refused logins and connections.",
		func(s source, e emit) {
			for _, c := range []trail.Category{trail.Access, trail.Command, trail.Backup, trail.Audit} {
				e(float64(s.History.Refusals[c]), string(c))
			}
		}),
}

// collector implements prometheus.Collector.
type collector struct {
	descriptions []*prometheus.Desc // of All
	current      func() source
}

func newCollector(current func() source) *collector {
	c := &collector{current: current}
	for _, m := range All {
		c.descriptions = append(c.descriptions, prometheus.NewDesc(m.Name, m.Help, m.Labels, nil))
	}
	return c
}

func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descriptions {
		out <- d
	}
}

// Collect repairs labels that are not UTF-8 and drops repeated series, because either would fail the whole scrape.
// Guests and BMCs supply some of the labels.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	s := c.current()
	for i, m := range All {
		if !s.Fresh && m.Scope != Always {
			continue
		}
		kind, seen := prometheus.GaugeValue, map[string]bool{}
		if m.Counter() {
			kind = prometheus.CounterValue
		}
		m.collect(s, func(value float64, labels ...string) {
			valid := make([]string, len(labels))
			for j, l := range labels {
				valid[j] = strings.ToValidUTF8(l, "\uFFFD")
			}
			if key := strings.Join(valid, "\xff"); !seen[key] {
				seen[key] = true
				out <- prometheus.MustNewConstMetric(c.descriptions[i], kind, value, valid...)
			}
		})
	}
}
