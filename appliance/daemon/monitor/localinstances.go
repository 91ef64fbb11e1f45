package monitor

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/stationbus"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// instanceOf returns the monitoring state of the guest instance c, and creates that state if necessary. s.mu must be
// held.
func (s *Supervisor) instanceOf(c agent.Observed, def config.Guest) *instance {
	if in := s.instances[c.Guest]; in.is(c) {
		return in
	}
	now, startedAt := clock.Now(), clock.Now()
	if socket, err := os.Stat(s.Hypervisor.DaemonSocket(c.Guest, c.Epoch)); err == nil {
		startedAt -= max(0, time.Since(socket.ModTime()))
	}
	m, _ := s.Loop.State().FindMove(replicated.MoveID(c.Guest, c.Epoch))
	_, moved := s.movedAt[c.Guest]
	arrived := m.ID != "" && (moved || m.Phase != replicated.Finished)
	in := newInstance(c, def, !arrived, startedAt, now)
	in.adopted = startedAt < s.began
	s.excuseFile(c).load(in)
	s.instances[c.Guest] = in
	return in
}

// silences updates the monitoring state of each guest instance on this host. It returns an observation for each
// instance that has stopped sending frames or heartbeats.
func (s *Supervisor) silences() (list []agent.SilenceObserved) {
	site := s.Config.Current()
	observed := s.Loop.Guests()
	s.mu.Lock()
	defer s.mu.Unlock()
	for guest, in := range s.instances {
		if !slices.ContainsFunc(observed, func(c agent.Observed) bool { return c.Guest == guest && in.is(c) }) {
			delete(s.instances, guest)
		}
	}
	for _, c := range observed {
		def, _ := site.Guest(c.Guest)
		in := s.instanceOf(c, def)
		signs := signs{streams: s.Streams.Guest(c.Guest), inputsFailed: s.Streams.InputsFailed}
		if _, moved := s.movedAt[c.Guest]; moved {
			signs.blackout = config.Ms(def.BudgetMs)
		}
		if beat, ok := s.Heartbeats.Of(c.Guest); ok {
			signs.beat = &beat
		}
		if silence := in.update(c, def, signs, clock.Now()); silence != nil {
			list = append(list, *silence)
		}
		s.excuseFile(c).store(in)
	}
	return list
}

// faultAlarmTime is how long a guest's kernel panic or watchdog expiry is reported as an active condition. The alarm is
// latched, so it stays listed afterwards.
const faultAlarmTime = 3 * time.Second

// faultAlarms returns the alarms for the recent panics and watchdog expiries on this host.
func faultAlarms(faults map[string]agent.LocalFault, host string, now time.Duration) (alarms []api.Alarm) {
	for guest, f := range faults {
		subject := api.Subject{Guest: guest}
		switch {
		case now-f.At > faultAlarmTime:
		case f.Kind == replicated.FaultPanic:
			alarms = append(alarms, api.NewAlarm(api.AlarmGuestPanicked, subject,
				"the kernel of guest "+guest+" has panicked on "+host+"; the guest is restarted"))
		case f.Kind == replicated.FaultWatchdog:
			alarms = append(alarms, api.NewAlarm(api.AlarmGuestWatchdog, subject,
				"the watchdog of guest "+guest+" has expired on "+host+"; the guest boots again"))
		}
	}
	return alarms
}

// source identifies where signs of life come from: the hypervisor of a guest instance or, if tap is set, one of the
// instance's network interfaces.
type source struct {
	guest string
	epoch uint64
	pid   int
	tap   string
}

// Listen receives the hypervisor's events for the guest instances on this host until ctx ends. If a guest is configured
// to be restarted when it stops sending, Listen also watches that guest's network interfaces for frames.
func (s *Supervisor) Listen(ctx context.Context) error {
	service.ForEach(ctx, 2*superviseInterval, s.sources, func(ctx context.Context, from source) {
		// An error usually means that the instance has ended. If it still runs, ForEach calls this function again.
		if from.tap == "" {
			err := s.Hypervisor.Watch(ctx, from.guest, from.epoch, func(e vm.Event) { s.handle(ctx, from, e) })
			if errors.Is(err, vm.ErrFlood) { // the regular query of the instance's state still finds a panic
				s.change(from, func(in *instance) { in.floodedAt = clock.Now() })
				clock.Pause(ctx, floodPause)
			}
			return
		}
		defer s.change(from, func(in *instance) { delete(in.taps, from.tap) })
		_ = stationbus.WatchTap(ctx, from.tap,
			func() { s.change(from, func(in *instance) { in.taps[from.tap] = 0 }) },
			func(d time.Duration) { s.change(from, func(in *instance) { in.taps[from.tap] += d }) })
	})
	return nil
}

func (s *Supervisor) sources() (list []source) {
	site := s.Config.Current()
	for _, c := range s.Loop.Guests() {
		list = append(list, source{c.Guest, c.Epoch, c.PID, ""})
		if def, _ := site.Guest(c.Guest); def.RestartWhenSilentMs > 0 && def.Publishes() {
			for port := range def.AllPorts() {
				list = append(list, source{c.Guest, c.Epoch, c.PID, s.Hypervisor.Tap(c.Guest, c.Epoch, port)})
			}
		}
	}
	return list
}

// change calls f with the monitoring state of the guest instance that the source belongs to, if that state exists.
func (s *Supervisor) change(of source, f func(*instance)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if in := s.instances[of.guest]; in.is(agent.Observed{Epoch: of.epoch, PID: of.pid}) {
		f(in)
	}
}

func (s *Supervisor) handle(ctx context.Context, from source, e vm.Event) {
	// A panic causes a scan of the host's processes, and a watchdog expiry causes an entry in the Raft log.
	ignored := false
	if e != vm.EventReset {
		s.change(from, func(in *instance) {
			if ignored = in.faults.Take() > 0; ignored {
				in.floodedAt = clock.Now()
			}
		})
	}
	switch {
	case ignored:
	case e == vm.EventPanic:
		s.Observe(ctx)
	case e == vm.EventWatchdog:
		s.Loop.Post(ctx, agent.GuestWatchdogExpired{Guest: from.guest, Epoch: from.epoch})
	case e == vm.EventReset:
		def, _ := s.Config.Current().Guest(from.guest)
		s.change(from, func(in *instance) { in.reboot(def, clock.Now()) })
	}
}

// floodPause is how long the events of a guest are ignored after it has caused too many.
const floodPause = 2 * time.Second

// floodAlarms returns the alarms for the guests that have recently sent more requests than this host accepts.
func (s *Supervisor) floodAlarms() (alarms []api.Alarm) {
	recent := func(at time.Duration) bool { return at > 0 && clock.Now()-at < faultAlarmTime }
	s.mu.Lock()
	defer s.mu.Unlock()
	for guest, in := range s.instances {
		what := "causes too many resets, watchdog expiries or other events"
		if !recent(in.floodedAt) {
			if what = "writes too much to its heartbeat port"; !recent(s.Heartbeats.floodedAt(guest)) {
				continue
			}
		}
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestFloodsHost, api.Subject{Guest: guest},
			"guest "+guest+" "+what+"; host "+s.Self+" handles only a part"))
	}
	return alarms
}
