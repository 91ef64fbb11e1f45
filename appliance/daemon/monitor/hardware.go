package monitor

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/fencing"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/host/lan"
	"bumpless/ha/plan"
	"bumpless/watchdog/health"
	"bumpless/watchdog/sensors"
)

// Hardware watches this host's own hardware.
type Hardware struct {
	config   *config.Live
	host     string
	onHealth func(context.Context, plan.Health)

	pollMu  sync.Mutex   // serialises polls; guards poller, bmc and tracker
	bmc     config.Fence // the BMC that poller reads
	poller  *sensors.Poller
	tracker *health.Tracker

	memory healthMemory // guarded by pollMu

	mu     sync.Mutex
	report health.Report
	at     time.Time // time of the last poll; zero before the first
}

// NewHardware returns the hardware monitor of the named host. It restores the history that an earlier daemon saved
// since the last boot. onHealth receives the result of each poll.
func NewHardware(cfg *config.Live, host, boot string, onHealth func(context.Context, plan.Health)) *Hardware {
	site := cfg.Current()
	o := sensors.Options{
		Root:     cfg.Host(host).HealthFixture,
		StateDir: site.StateDir,
		Links:    linksOf(cfg, host),
		Watch:    true,
	}
	h := &Hardware{
		config:   cfg,
		host:     host,
		onHealth: onHealth,
		poller:   sensors.NewPoller(sensors.All(o), 0),
		tracker:  health.NewTracker(site.Health.Rules(), paceOf(cfg.Host(host)).healthyAfter),
		memory:   healthMemory{path: filepath.Join(site.StateDir, "health.json"), boot: boot},
	}
	h.memory.restore(h.tracker)
	return h
}

// configure applies the current thresholds and BMC. It must be called with h.pollMu held.
func (h *Hardware) configure() {
	settings, bmc := h.config.Current().Health, h.config.Host(h.host).Fence
	h.tracker.SetRules(settings.Rules(), paceOf(h.config.Host(h.host)).healthyAfter)
	if bmc == h.bmc {
		return
	}
	h.bmc = bmc
	h.poller.SetBMC("", nil)
	if bmc.Kind != config.FenceIPMI && bmc.Kind != config.FenceRedfish {
		return
	}
	// An invalid device has no sensors. The fence service raises the alarm about it.
	if board, err := fencing.Open(h.config.Current().Site, config.Host{Name: h.host, Fence: bmc}); err == nil {
		h.poller.SetBMC(bmc.Kind, board)
	}
}

// Name implements Source.
func (h *Hardware) Name() string { return "hardware" }

// Read implements Source.
func (h *Hardware) Read(ctx context.Context) (list []api.Alarm, _ error) {
	r := h.poll(ctx)
	facts := factsOf(r)
	for i, f := range facts.Findings {
		a := api.HardwareAlarm(h.host, f)
		a.SinceMs = r.Findings[i].Since.UnixMilli()
		list = append(list, a)
	}
	h.onHealth(ctx, facts)
	// Save only now, so that an evacuation does not wait for a disk that may be failing.
	h.pollMu.Lock()
	defer h.pollMu.Unlock()
	h.memory.save(h.tracker, r.State, time.Now())
	return list, nil
}

// factsOf returns a report without its measured values. Otherwise every new measurement would cause an entry in the
// Raft log.
func factsOf(r health.Report) plan.Health {
	facts := plan.Health{State: plan.HealthState(r.State)}
	for _, f := range r.Findings {
		facts.Findings = append(facts.Findings, plan.Finding{
			Source:    f.Source,
			Rule:      f.Rule,
			Component: f.Component,
			State:     plan.HealthState(f.State),
			Cause:     f.Cause,
			Text:      f.Component + ": " + f.Summary,
		})
	}
	return facts
}

// poll polls all sensors and returns the new health report. It takes at most sensors.Limit. If the host begins to fail,
// poll passes that to onHealth without waiting for slow sensors.
func (h *Hardware) poll(ctx context.Context) health.Report {
	h.pollMu.Lock()
	defer h.pollMu.Unlock()
	h.configure()
	tolerated := h.config.Current().Health.Acceptances(h.host)
	r, _, _ := h.Last()
	readings := h.poller.PollInParts(ctx, func(part []health.Reading) {
		was, now := r.State, time.Now()
		if r = h.tracker.Evaluate(part, now).Tolerating(tolerated); r.State == health.Failing && was != r.State {
			h.onHealth(ctx, factsOf(r))
		}
	})
	now := time.Now()
	r = h.tracker.Report(readings, now).Tolerating(tolerated)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report, h.at = r, now
	return r
}

// Last returns the latest health report and its time. known is false before the first poll.
func (h *Hardware) Last() (r health.Report, at time.Time, known bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.report, h.at, !h.at.IsZero()
}

// linksOf returns a function that lists the host's LAN and station bus interfaces. Each call resolves the addresses
// again, because they may be assigned late. An interface stays in the list after it loses its address.
func linksOf(cfg *config.Live, host string) func() []sensors.Link {
	known := map[string]string{} // interface by use
	return func() (list []sensors.Link) {
		self := cfg.Host(host)
		for i, address := range self.Addresses() {
			use := []string{"LAN A", "LAN B"}[i]
			if name := lan.Interface(address); name != "" {
				known[use] = name
			}
			if known[use] != "" {
				list = append(list, sensors.Link{Use: use, Interface: known[use]})
			}
		}
		if self.BusBridge != "" {
			list = append(list, sensors.Link{Use: "station bus", Interface: self.BusBridge, Bus: true})
		}
		return list
	}
}

// Run polls the hardware and sets its alarms in r, until ctx ends.
func (h *Hardware) Run(ctx context.Context, r *alarm.Registry) error {
	poll := paceOf(h.config.Host(h.host)).poll
	r.Watch(ctx, h, alarm.Schedule{First: 2 * time.Second, Interval: poll, Timeout: 2 * sensors.Limit})
	return nil
}

// pace has the interval between two readings of all sensors, and the time for which a sensor must stay in range before
// the host's health improves.
type pace struct{ poll, healthyAfter time.Duration }

func paceOf(host config.Host) pace {
	if host.HealthFixture != "" { // simulated hardware
		return pace{2 * time.Second, 4 * time.Second}
	}
	return pace{10 * time.Second, 2 * time.Minute} // a faulty power supply often recovers and fails again within minutes
}
