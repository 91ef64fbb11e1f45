package monitor

import (
	"context"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/stationbus"
	"bumpless/appliance/vm"
	"bumpless/watchdog/deadline"
)

// SupervisorDeps are the dependencies of a Supervisor.
type SupervisorDeps struct {
	Self       string
	Config     *config.Live
	Loop       *loop.Loop
	Alarms     *alarm.Registry
	Streams    *stationbus.Monitor
	Heartbeats *Heartbeats
	Hypervisor vm.Hypervisor
	// Observe lists the instances on this host, and posts the result to the agent.
	Observe func(context.Context)
	// StartError returns the reason why an instance failed to start on this host, or "".
	StartError func(guest string, epoch uint64) string
}

// Supervisor collects what this host and the other servers observe of the guests, and raises the alarms about
// groups, guests and streams. It notifies the agent when a local instance is silent. It runs on every host.
type Supervisor struct {
	SupervisorDeps
	began time.Duration

	mu        sync.Mutex
	movedAt   map[string]time.Duration // by guest: when this host last saw it being moved
	instances map[string]*instance     // by guest: the instances on this host
}

// NewSupervisor returns a Supervisor, which adds its observations to this host's reports. It panics if a dependency
// is missing.
func NewSupervisor(d SupervisorDeps) *Supervisor {
	s := &Supervisor{
		SupervisorDeps: service.Require(d),
		began:          clock.Now(),
		movedAt:        map[string]time.Duration{},
		instances:      map[string]*instance{},
	}
	d.Alarms.Contribute(func(r *api.HostReport) { r.Guests = s.report() })
	return s
}

const (
	superviseInterval = 100 * time.Millisecond
	// sampleMemory is how long the samples that were lost during a move stay in the statistics of a Sampled Values
	// stream.
	sampleMemory = 2 * time.Second
)

// Run supervises the guests until ctx ends.
func (s *Supervisor) Run(ctx context.Context) error {
	var tracker stationbus.AlarmTracker
	// Until the other servers have had time to report, this host knows too little to raise alarms.
	informed := clock.Now() + s.Config.Current().Timing.ReportLife()
	for clock.Tick(ctx, superviseInterval) {
		for _, silence := range s.silences() {
			s.Loop.Post(ctx, silence)
		}
		s.Alarms.Set("guest faults",
			append(s.floodAlarms(), faultAlarms(s.Loop.Snapshot().Faults(), s.Self, clock.Now())...)...)
		if alarms := tracker.Alarms(s.Evidence(), clock.Now()); clock.Now() > informed {
			s.Alarms.Set("protection", alarms...)
		}
	}
	return nil
}

// report returns what this host observes of the guests. It returns nil on a witness, and until the host has listed
// its instances.
func (s *Supervisor) report() *api.GuestsReport {
	a := s.Loop.Snapshot()
	summary := a.Summary(clock.Now())
	if s.Config.Host(s.Self).Role != config.Server || !summary.Listed {
		return nil
	}
	r, site := s.Streams.Report(), s.Config.Current()
	for name, g := range a.State().Guests {
		if reason := s.StartError(name, g.Instance); reason != "" && g.Owner == s.Self {
			entry := r.Guests[name]
			entry.Epoch, entry.StartError = g.Instance, reason
			r.Guests[name] = entry
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.Loop.Guests() {
		entry := r.Guests[c.Guest]
		def, _ := site.Guest(c.Guest)
		in := s.instanceOf(c, def)
		entry.Epoch, entry.Status, entry.Booting = c.Epoch, in.status(c, clock.Now()), in.isBooting()
		entry.BootedMs = in.bootedMs(clock.Now())
		if beat, ok := s.Heartbeats.Of(c.Guest); ok {
			if beat.State == deadline.Unknown && beat.Frames == 0 {
				beat.For = beat.Silence // the instance has just arrived, or this daemon has just started
			}
			entry.Heartbeat = stationbus.FaultOf(beat)
		}
		r.Guests[c.Guest] = entry
	}
	return &r
}

// Evidence returns all that this host knows about the guests now.
func (s *Supervisor) Evidence() stationbus.Evidence {
	site := s.Config.Current()
	e := stationbus.Evidence{
		Self:    s.Self,
		Guests:  site.Guests,
		State:   s.Loop.State(),
		Reports: map[string]stationbus.Report{},
		Moved:   map[string]bool{},
	}
	life := site.Timing.ReportLife()
	if own := s.report(); own != nil {
		e.Reports[s.Self] = stationbus.Report{GuestsReport: *own}
	}
	for host, r := range s.Alarms.Received() {
		if r.Guests != nil && r.Age <= life {
			e.Reports[host] = stationbus.Report{GuestsReport: *r.Guests, Age: r.Age}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := clock.Now()
	for guest := range e.State.Moves {
		s.movedAt[guest] = now
	}
	for guest, at := range s.movedAt {
		if e.Moved[guest] = now-at <= sampleMemory+life; !e.Moved[guest] {
			delete(s.movedAt, guest)
		}
	}
	return e
}
