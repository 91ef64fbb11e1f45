package sim

import (
	"slices"
	"strconv"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// host is the hardware with what lives on it: processes, gateways, watchdog.
type host struct {
	w    *World
	name string
	role replicated.Role
	// machine is the hardware: another one may have the same name and disk.
	machine string
	spare   bool // see spares.go
	release int  // feature level that its release can do

	on     bool
	health plan.Health   // as its sensors say
	boots  int           // number of the present boot
	booted time.Duration // true time
	ended  time.Duration // true time of the last power off
	rate   float64       // of its clock
	edge   time.Duration // true time until which all of it happens as late as it may
	asleep time.Duration // true time until which its CPUs stand still
	slept  time.Duration // in this boot
	mail   time.Duration // how late it reads what has come, at most

	procs    []*proc
	gateways []*gateway
	marks    map[string]bool // commit markers, by move; gone with the boot
	dog      dog
	d        *daemon // nil while none runs

	raft  raft         // on disk
	saved agent.Timing // on disk: the timing of the last saved configuration
}

// dog is the hardware watchdog: armed by the first pet, and then for good.
type dog struct {
	armed    bool
	broken   bool // takes no pets
	stubborn bool // takes no other timeout while it is armed
	timeout  time.Duration
	expires  time.Duration // true time, at the latest
	pets     int
}

// timing returns the timing of the configuration that the host's daemon has applied or, without one, saved.
func (h *host) timing() agent.Timing {
	if h.d != nil {
		return h.d.timing
	}
	return h.saved
}

// clock is the host's time since boot, suspended time included (CLOCK_BOOTTIME).
func (h *host) clock() time.Duration {
	return time.Duration(float64(h.w.now-h.booted)*h.rate) + time.Second
}

// boot is the random id of the present boot.
func (h *host) boot() string { return h.machine + "-" + strconv.Itoa(h.boots) }

// onEdge: timers, replies and executors of this host take as long as they may.
func (h *host) onEdge() bool { return h.w.now < h.edge }

// trueTime is how long d of this host's clock lasts.
func (h *host) trueTime(d time.Duration) time.Duration { return time.Duration(float64(d) / h.rate) }

func (h *host) powerOn() {
	if h.on || h.spare && h.w.calm {
		return
	}
	p := float64(h.w.Timing.DriftPPM) / 1e6
	h.on, h.booted, h.marks, h.dog, h.slept, h.asleep = true, h.w.now, map[string]bool{}, dog{}, 0, 0
	h.rate = 1 + p*[]float64{-1, 1, -1, 1, 2*h.w.rng.Float64() - 1}[h.w.rng.IntN(5)]
	h.boots++
	h.w.say(h.name, "power on")
	h.startDaemon()
}

// byWatchdog is why a host that was reset goes off.
const byWatchdog = "reset by its watchdog"

// powerOff ends everything on the host at once.
func (h *host) powerOff(why string) {
	if !h.on {
		return
	}
	h.w.say(h.name, "POWER OFF: %s", why)
	h.on, h.ended = false, h.w.now
	h.w.check.ends(h, why)
	h.endDaemon()
	for _, p := range slices.Clone(h.procs) {
		h.remove(p)
	}
	for _, g := range slices.Clone(h.gateways) {
		g.vanish()
	}
}

func (h *host) startDaemon() {
	if !h.on || h.d != nil {
		return
	}
	if h.w.faulty() && h.w.chance(0.3) {
		h.release = newRelease // updated
	}
	h.w.daemon++
	h.d = newDaemon(h, h.w.daemon)
	if h.w.Break == OpeningPets && h.dog.armed {
		h.pet()
	}
	h.w.say(h.name, "daemon %d starts", h.d.id)
	h.d.begin()
}

// endDaemon: guests and gateways live on; the gateways see their standard
// input close.
func (h *host) endDaemon() {
	if h.d == nil {
		return
	}
	h.w.say(h.name, "daemon %d ends", h.d.id)
	h.d = nil
	h.w.check.excuse(h)
	if h.w.Break == OpeningPets && h.dog.armed {
		h.pet() // Linux pets once when the file is closed, too
	}
	h.raft.leads = 0
	h.w.log.drop(h)
	for _, g := range h.gateways {
		g.later(h.w.often(20*time.Millisecond, 3*time.Second), func() { g.abort("the daemon is gone") })
	}
}

// pet restarts the countdown of the hardware.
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
		h.w.say(h.name, "watchdog runs out")
		h.w.after(reset, func() {
			if h.boots == boot && h.on {
				h.w.Stats.Resets++
				h.powerOff(byWatchdog)
				h.w.after(h.w.between(2*time.Second, 8*time.Second), h.powerOn)
			}
		})
	})
}
