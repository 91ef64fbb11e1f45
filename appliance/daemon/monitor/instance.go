package monitor

import (
	"slices"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

// instance is what a Supervisor remembers of one instance on this host. Its methods do no I/O.
type instance struct {
	epoch uint64
	pid   int
	// answered is the hypervisor's last answer about the instance, and answeredAt its time.
	answered   agent.Status
	answeredAt time.Duration

	// booting is true from a start or a reset until the guest has sent a frame on the station bus, or its boot time has
	// passed.
	booting  bool
	bootedAt time.Duration
	readyAt  time.Duration // when the guest ended its boot with all signs of life; 0 if it has not
	// adopted is true if the guest began to boot before this daemon started, so the daemon may have missed the end of
	// the boot.
	adopted bool
	// watchedAt is when this daemon last saw the instance appear or boot. alive is true once the guest has shown all
	// expected signs of life (frames, heartbeat) since then. While alive is false, the guest gets its full boot time,
	// counted from watchedAt, before it may be restarted for being silent.
	watchedAt time.Duration
	alive     bool

	taps      map[string]time.Duration // by network interface: for how long the guest is known to have sent nothing
	silentAt  time.Duration            // when the current silence was first seen; 0 if there is none
	excusedAt time.Duration            // when the guest's silence could last be explained by something outside the guest
	// excused is true if something outside the guest, such as its test mode, explains its silence or would explain a
	// silence that began now. It is stored in the instance's directory. inherited is true if an earlier daemon stored
	// it, and this daemon has seen no sign of life that could revise it.
	excused, inherited bool
	stored             bool // the value of excused in the instance's directory

	faults    clock.Pace    // limits the panics and watchdog expiries that are passed on
	floodedAt time.Duration // when an event of the guest was last ignored; 0 if none was
}

// signs are the signs of life of an instance at one moment.
type signs struct {
	streams []deadline.Result // whether the guest's streams are on time, as seen at this host's station bus port
	beat    *deadline.Result  // nil if the instance has no heartbeat
	// blackout is how long a recent move may have interrupted the guest.
	blackout time.Duration
	// inputsFailed reports whether the guest's inputs (the station bus, or a merging unit that sends it samples) may
	// have failed about the given duration ago.
	inputsFailed func(ago time.Duration) bool
}

const (
	// maxUnclear is how long a hypervisor may fail to answer before that is reported. A QEMU monitor that is briefly
	// busy is not a fault.
	maxUnclear = 5 * time.Second
	// minSilence is how long a stream or a heartbeat must be overdue before the guest counts as silent.
	minSilence = 500 * time.Millisecond
)

// newInstance returns the monitoring state for the guest instance c, whose process started at startedAt. cold is true
// if the guest booted here, and false if it arrived by live migration.
func newInstance(c agent.Observed, def config.Guest, cold bool, startedAt, now time.Duration) *instance {
	return &instance{
		epoch:      c.Epoch,
		pid:        c.PID,
		answered:   c.Status,
		answeredAt: now,
		booting:    cold && (def.HeartbeatMs > 0 || def.Publishes()),
		bootedAt:   startedAt,
		watchedAt:  now,
		taps:       map[string]time.Duration{},
		faults:     clock.Pace{Every: 10 * time.Second, Burst: 10},
	}
}

// is reports whether in is the monitoring state of the guest instance c. in may be nil.
func (in *instance) is(c agent.Observed) bool {
	return in != nil && in.epoch == c.Epoch && in.pid == c.PID
}

// reboot records that the guest begins to boot again.
func (in *instance) reboot(def config.Guest, now time.Duration) {
	in.booting, in.adopted, in.alive = def.HeartbeatMs > 0 || def.Publishes(), false, false
	in.bootedAt, in.watchedAt = now, now
}

// status returns the run state to report to other hosts.
func (in *instance) status(c agent.Observed, now time.Duration) agent.Status {
	if c.Status == agent.Unclear && now-in.answeredAt < maxUnclear {
		return in.answered
	}
	return c.Status
}

// isBooting reports whether the guest is shown as starting.
func (in *instance) isBooting() bool { return in.booting && (!in.adopted || in.silentAt > 0) }

// bootedMs returns api.GuestReport.BootedMs.
func (in *instance) bootedMs(now time.Duration) int64 {
	const recently = 10 * time.Second // longer than a report of another server is used
	if in.readyAt == 0 || now-in.readyAt > recently {
		return 0
	}
	return max(1, (now - in.readyAt).Milliseconds())
}

// update processes the guest's signs of life (frames and heartbeat) at time now. If they have stopped, it returns an
// observation that reports this to the agent.
func (in *instance) update(c agent.Observed, def config.Guest, s signs, now time.Duration) *agent.SilenceObserved {
	if c.Status != agent.Unclear {
		in.answered, in.answeredAt = c.Status, now
	}
	all := s.streams
	if s.beat != nil {
		all = append(slices.Clip(all), *s.beat)
	}
	// Ignore the frames that the guest sent before its latest boot. They can make a stream look on time, but do not
	// show that the guest works now.
	if (def.HeartbeatMs == 0 || s.beat != nil) && !slices.ContainsFunc(all, func(r deadline.Result) bool {
		return r.Frames == 0 || r.Overdue || r.Silence >= now-in.watchedAt
	}) {
		if in.booting {
			in.readyAt = now
		}
		in.booting, in.alive = false, true
	}
	in.booting = in.booting && now-in.bootedAt < def.BootTimeout()

	seen := slices.ContainsFunc(s.streams, func(r deadline.Result) bool { return r.Frames > 0 })
	in.inherited = in.inherited && !in.alive && !seen
	in.excused = in.inherited || slices.ContainsFunc(s.streams, func(r deadline.Result) bool {
		return r.Flaw == deadline.InTest || r.Flaw == deadline.Simulated
	})

	detail, quiet := in.silence(def, s)
	if detail == "" {
		in.silentAt = 0
		return nil
	}
	if in.silentAt == 0 {
		in.silentAt = now
	}
	if in.excused = in.excused || s.inputsFailed(now-in.silentAt); in.excused {
		in.excusedAt = now
	}
	if !in.alive && now-in.watchedAt < def.BootTimeout() {
		quiet = 0
	}
	return &agent.SilenceObserved{
		Guest:        c.Guest,
		Epoch:        c.Epoch,
		At:           now,
		Detail:       detail,
		Quiet:        min(quiet, now-in.excusedAt),
		RestartAfter: config.Ms(def.RestartWhenSilentMs),
		Booting:      in.booting,
	}
}

// silence describes which of the guest's frames or heartbeats are missing, or returns "" if the guest is not silent.
// quiet is for how long the guest's own network ports are known to have sent nothing.
func (in *instance) silence(def config.Guest, s signs) (detail string, quiet time.Duration) {
	sends := func(r deadline.Result) bool { return !r.Overdue || r.For < minSilence+s.blackout }
	if len(s.streams) > 0 && !slices.ContainsFunc(s.streams, sends) {
		detail = stationbus.FaultOf(s.streams[0]).String()
		// A guest with a pass-through network card may send its frames through that card instead of its virtual ports.
		if ports := len(def.AllPorts()); len(def.Devices) == 0 && ports > 0 && len(in.taps) >= ports {
			quiet = deadline.Forever
			for _, idle := range in.taps {
				quiet = min(quiet, idle)
			}
		}
	}
	if s.beat != nil && !sends(*s.beat) {
		if detail == "" {
			detail = stationbus.FaultOf(*s.beat).String()
		}
		// If a guest sends frames but has never sent a heartbeat, assume that it works and that its definition wrongly
		// demands a heartbeat.
		if s.beat.Frames > 0 || len(s.streams) == 0 {
			quiet = max(quiet, s.beat.For)
		}
	}
	return detail, quiet
}
