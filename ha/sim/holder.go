package sim

import (
	"cmp"
	"slices"
	"time"

	"bumpless/ha/agent"
)

// holder simulates the process that pets the watchdog (appliance/daemon/cluster/holder). It does not model the pet that
// Linux adds when the last user of the device exits; see "The watchdog holder" in docs/explanation/failover.md.
type holder struct {
	h      *host
	state  agent.Holder
	guards time.Duration // end of the latest lease under which the watchdog was petted (Verdict.Guards)
	timers int           // sequence number of the current timer

	frozen    bool
	held      []func()
	scanning  bool
	slowUntil time.Duration // time on the simulator's global clock until which listing the processes is delayed
	scannedAt time.Duration // time on the simulator's global clock at which the processes were last listed
}

// works reports whether the process that holds the watchdog exists and is not stalled.
func (k *holder) works() bool { return k != nil && !k.frozen && k.h.w.now >= k.slowUntil }

// after calls do after t, unless the watchdog's holder process has exited. It defers do while that process is frozen.
func (k *holder) after(t time.Duration, do func()) {
	k.h.w.after(t, func() {
		switch {
		case k.h.holder != k:
		case k.frozen:
			k.held = append(k.held, do)
		default:
			do()
		}
	})
}

func (k *holder) thaw() {
	held := k.held
	k.frozen, k.held = false, nil
	for _, do := range held {
		k.after(0, do)
	}
}

// step runs the simulated watchdog holder process once: it pets the watchdog or kills guests as agent.Holder decides,
// and schedules the next step. scanned is true directly after the host's processes were listed.
func (k *holder) step(scanned bool) {
	h, w := k.h, k.h.w
	v := k.state.Decide(h.clock())
	if v.Arm && !h.dog.broken {
		k.state.Timeout = h.setWatchdogTimeout(k.state.Permit.Timeout)
		v = k.state.Decide(h.clock())
	}
	if (v.Pet || w.Break == PetsAlways && h.dog.armed) && !h.dog.broken {
		h.pet()
		k.guards = max(k.guards, v.Guards)
	}
	if v.KillDaemon != "" && h.d != nil {
		w.logf(h.name, "the holder kills the daemon: %s", v.KillDaemon)
		w.Stats.DaemonsKilled++
		daemonCrash(w, h)
	}
	if scanned {
		for _, c := range v.Kill {
			// The holder kills by process ID. A start without a quorum may have reused the epoch since the scan.
			newer := func(p *proc) bool { return p.guest == c.Guest && p.epoch == c.Epoch && p.born > k.scannedAt }
			if !slices.ContainsFunc(h.procs, newer) {
				h.killChecked(c.Guest, c.Epoch, w.check.killedByHolder)
			}
		}
	} else if v.Scan {
		k.scan()
	}
	next := h.trueTime(v.Next)
	if left := h.trueTime(k.state.Permit.Until - h.clock()); h.onEdge() && left > time.Millisecond && left < next {
		next = left - time.Microsecond
	}
	k.timers++
	timer := k.timers
	k.after(next, func() {
		if timer == k.timers {
			k.step(false)
		}
	})
}

// scan tests the lock that shows a guest's start in progress, lists the processes, and delivers the result. Each of the
// three steps takes simulated time.
func (k *holder) scan() {
	if k.scanning {
		return
	}
	h, w := k.h, k.h.w
	k.scanning = true
	s := agent.Scan{At: h.clock(), Starting: h.forks > 0 || h.d != nil && h.d.starts > 0}
	k.after(w.often(2*time.Millisecond, 50*time.Millisecond), func() {
		k.scannedAt = w.now
		for _, p := range h.procs {
			if !p.hidden {
				s.Instances = append(s.Instances, agent.Observed{Guest: p.guest, Epoch: p.epoch, RunsIsolated: p.exempt})
			}
		}
		pause := w.often(2*time.Millisecond, 50*time.Millisecond)
		if h.onEdge() && w.chance(0.3) {
			pause = w.between(0, 2*h.timing().Lease)
			k.slowUntil = w.now + pause
		}
		k.after(pause, func() {
			k.scanning, k.state = false, k.state.Scanned(s)
			k.step(true)
		})
	})
}

// holderClient is the daemon's connection to the process that holds the watchdog. It models
// appliance/daemon/cluster/fencing.
type holderClient struct {
	newest agent.Permit // the agent's last permit
	// the lease status last sent to the watchdog holder process; a replacement process inherits it
	permit agent.Permit
	petted agent.WatchdogPetted
	// global simulator time of the oldest lease status that the watchdog holder process has not answered, or 0
	unanswered  time.Duration
	allowed     time.Duration // the longest watchdog timeout that the last lease allowed
	keptTimeout time.Duration // the timeout that the watchdog kept instead of the requested one, or 0
	hasDevice   bool          // the daemon also has the watchdog device open, so it may safely kill the watchdog holder process
	starts      int           // number of guest starts in progress, each of which holds the start lock
}

// renew simulates the daemon's goroutine that sends the newest lease status (agent.Permit) to the process that holds
// the watchdog. It starts that process if none is running, and replaces the process if it does not respond.
func (d *daemon) renew(p agent.Permit) {
	h, w := d.h, d.h.w
	if d.newest = p; p.MaxTimeout != 0 {
		d.allowed = p.MaxTimeout
	}
	d.after(w.often(time.Millisecond, w.Timing.WatchdogTimeout/2), func() {
		if k := h.holder; k != nil && k.frozen {
			if d.unanswered == 0 {
				d.unanswered = w.now
			}
			if w.now-d.unanswered < h.trueTime(min(d.newest.Timeout, cmp.Or(d.permit.Timeout, d.newest.Timeout))/2) || !d.hasDevice {
				return
			}
			w.Stats.HoldersReplaced++
			h.holder = nil
		}
		if d.unanswered = 0; h.holder == nil {
			w.logf(h.name, "a holder starts")
			h.holder = &holder{h: h, state: agent.Holder{Permit: d.permit}}
		}
		k := h.holder
		k.state = k.state.Renew(h.clock(), d.newest)
		k.step(false)
		d.hasDevice = h.dog.armed
		if d.permit, d.keptTimeout = k.state.Permit, 0; k.state.Timeout != k.state.Permit.Timeout {
			d.keptTimeout = k.state.Timeout
		}
		if e := (agent.WatchdogPetted{NotAfter: k.guards, Timeout: k.state.Timeout}); e != d.petted && e.Timeout > 0 {
			d.petted = e
			d.post(e)
		}
	})
}

func holderKill(w *World, h *host) {
	if h.holder != nil {
		w.logf(h.name, "the holder is killed")
		h.holder = nil
		w.check.sample(h)
	}
}

func holderStall(w *World, h *host) {
	stallHolderFor(w, h, w.between(50*time.Millisecond, pick(w, []time.Duration{time.Second, 9 * time.Second})))
}

func stallHolderFor(w *World, h *host, t time.Duration) {
	if k := h.holder; k != nil && !k.frozen {
		k.frozen = true
		w.logf(h.name, "the holder stalls for %v", t.Round(time.Millisecond))
		w.check.sample(h)
		w.after(t, k.thaw)
	}
}

// daemonStaysDown injects a fault: it kills the daemon of host h and restarts it only 10 to 25 seconds later, which is
// longer than the failover delay. This simulates a daemon that cannot start, for example because of a corrupt file.
func daemonStaysDown(w *World, h *host) {
	h.endDaemon()
	w.after(w.between(10*time.Second, 25*time.Second), h.startDaemon)
}

// maybeStallStart sometimes injects a fault between the daemon's check of its lease and the creation of a guest's
// process: the host is cut off from the network, and the start stalls. It returns the duration of the stall.
func (w *World) maybeStallStart(d *daemon) time.Duration {
	if !w.faulty() || !w.chance(w.eager) {
		return 0
	}
	w.Stats.Faults++
	stall := w.between(time.Second, 15*time.Second)
	w.logf(d.h.name, "a start stalls for %v", stall.Round(time.Millisecond))
	d.holds = max(d.holds, w.now+stall)
	cutOffFor(w, d.h, w.between(time.Second, 20*time.Second))
	return stall
}
