package sim

import (
	"slices"
	"strconv"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// host simulates a machine with its guest processes, migrators and watchdog.
type host struct {
	w    *World
	name string
	role replicated.Role
	// machine identifies the hardware. A different machine may have the same host name and disk contents.
	machine string
	spare   bool // see spares.go
	retired bool // `host token --replace` has retired this machine; see replace.go
	absent  bool // was switched off during the recovery; see recovery.go
	dead    bool // cannot be powered on, not even by its fence device
	release int  // highest feature level that the installed release supports

	on     bool
	health plan.Health   // what the sensors report
	boots  int           // number of the current boot
	booted time.Duration // true time
	ended  time.Duration // simulated time at which the host last lost power
	rate   float64       // speed of the host's clock relative to the simulator's global clock
	edge   time.Duration // simulated time until which the host's operations run as late as allowed
	asleep time.Duration // simulated time until which the host's CPUs are halted
	slept  time.Duration // total time with halted CPUs during this boot
	// simulated time at which a guest's start continued, after it had checked the lease and then stalled
	stalledStart time.Duration
	busDownUntil time.Duration // simulated time until which the host cannot listen on the station bus
	// forgedUntil is the simulated time until which the host receives forged frames from the addresses of all guests.
	forgedUntil time.Duration
	// simulated time until which the host cannot change its stored permissions to start guests
	readOnly          time.Duration
	replicasFailUntil time.Duration // simulated time until which writes to the host's replicas fail
	messageDelay      time.Duration // maximum extra delay of incoming messages

	// simulated times until which the host's fence device may read "off" wrongly, its lease requests are dropped, and
	// its guests' frames do not reach the station bus
	liesUntil, mutedUntil, unpluggedUntil time.Duration

	sent     map[string]time.Duration // by guest: when an instance on this host stopped sending
	disowned map[string]uint64        // by guest: the highest epoch that was wrongly confirmed to be stopped
	// the term whose leader has received an irrefutable, wrong confirmation that this host is off, or 0
	wronglyConfirmedIn uint64

	procs      []*proc
	migrations []*migration
	commits    map[string]bool // by move ID: the files that record that this host has handed a guest over; lost on reboot
	dog        dog
	d          *daemon // nil while none runs
	holder     *holder // nil while none runs
	forks      int     // child processes that have inherited the start lock and are not yet instances

	claims map[string]storedClaim // on disk, by guest
	images map[string]*image      // on disk, by guest
	raft   raft                   // on disk
	saved  agent.Timing           // on disk: the timing of the last saved configuration
}

// dog simulates the hardware watchdog. The first pet arms it, and it cannot be disarmed.
type dog struct {
	armed    bool
	broken   bool // rejects pets
	stubborn bool // rejects a new timeout while it is armed
	timeout  time.Duration
	expires  time.Duration // latest simulated time at which the watchdog expires
	pets     int
}

// timing returns the timing of the configuration that the host's daemon has applied or, without one, saved.
func (h *host) timing() agent.Timing {
	if h.d != nil {
		return h.d.timing
	}
	return h.saved
}

// clock returns the host's time since boot, including suspended time (CLOCK_BOOTTIME).
func (h *host) clock() time.Duration {
	return time.Duration(float64(h.w.now-h.booted)*h.rate) + time.Second
}

// boot returns the ID of the current boot.
func (h *host) boot() string { return h.machine + "-" + strconv.Itoa(h.boots) }

// onEdge reports whether this host's timers, responses and jobs currently take as long as they are allowed to.
func (h *host) onEdge() bool { return h.w.now < h.edge }

// trueTime converts a duration on this host's drifting clock to a duration on the simulator's global clock.
func (h *host) trueTime(d time.Duration) time.Duration { return time.Duration(float64(d) / h.rate) }

func (h *host) powerOn() {
	if h.on || h.dead || h.spare && h.w.faultsEnded {
		return
	}
	p := float64(h.w.Timing.DriftPPM) / 1e6
	h.on, h.booted, h.commits, h.dog, h.slept, h.asleep = true, h.w.now, map[string]bool{}, dog{}, 0, 0
	h.rate = 1 + p*[]float64{-1, 1, -1, 1, 2*h.w.rng.Float64() - 1}[h.w.rng.IntN(5)]
	h.boots++
	h.w.logf(h.name, "power on")
	h.startDaemon()
}

// byWatchdog is the power-off reason for a watchdog reset.
const byWatchdog = "reset by its watchdog"

// powerOff immediately terminates everything on the host.
func (h *host) powerOff(why string) {
	if !h.on {
		return
	}
	h.w.logf(h.name, "POWER OFF: %s", why)
	h.on, h.ended = false, h.w.now
	h.w.check.ends(h, why)
	h.endDaemon()
	h.holder, h.forks = nil, 0
	for _, p := range slices.Clone(h.procs) {
		h.remove(p)
	}
	for _, g := range slices.Clone(h.migrations) {
		g.vanish()
	}
}

func (h *host) startDaemon() {
	if !h.on || h.d != nil {
		return
	}
	if h.w.faulty() && h.w.chance(0.3) {
		h.release = newRelease // the restart installs an update
	}
	h.w.daemon++
	h.d = newDaemon(h, h.w.daemon)
	if h.w.Break == OpeningPets && h.dog.armed {
		h.pet()
	}
	h.w.logf(h.name, "daemon %d starts", h.d.id)
	h.d.begin()
}

// endDaemon terminates the daemon. Guests and migrators survive, and the latter see their standard input
// close.
func (h *host) endDaemon() {
	if h.d == nil {
		return
	}
	h.w.logf(h.name, "daemon %d ends", h.d.id)
	h.d = nil
	if k := h.holder; k != nil {
		k.state = k.state.Disconnect()
	}
	if h.w.Break == OpeningPets && h.dog.armed {
		h.pet() // Linux also pets the watchdog when the device file is closed
	}
	h.raft.leads = 0
	h.log().drop(h)
	for _, g := range h.migrations {
		g.later(h.w.often(20*time.Millisecond, 3*time.Second), func() { g.abort("the daemon is gone") })
	}
}

// pet restarts the countdown of the hardware watchdog.
func (h *host) pet() {
	if h.dog.broken {
		return
	}
	h.dog.expires = h.w.now + h.w.check.longest(h.dog.timeout)
	h.w.check.pet(h)
	h.dog.armed = true
	h.dog.pets++
	pets, boot := h.dog.pets, h.boots
	p := float64(h.w.Timing.DriftPPM) / 1e6
	timeout := time.Duration(float64(h.dog.timeout) * (1 + p*(2*h.w.rng.Float64()-1)))
	reset := h.w.between(0, h.w.Timing.ResetTime)
	if h.onEdge() {
		timeout, reset = time.Duration(float64(h.dog.timeout)*(1+p)), h.w.Timing.ResetTime
	}
	if h.w.Break == SlowWatchdog {
		timeout *= 3
	}
	h.w.after(timeout, func() {
		if !h.on || h.boots != boot || h.dog.pets != pets {
			return
		}
		h.w.check.expired(h)
		h.w.logf(h.name, "watchdog runs out")
		h.w.after(reset, func() {
			if h.boots == boot && h.on {
				h.w.Stats.Resets++
				h.powerOff(byWatchdog)
				h.w.after(h.w.between(2*time.Second, 8*time.Second), h.powerOn)
			}
		})
	})
}
