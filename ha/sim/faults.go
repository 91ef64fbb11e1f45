package sim

import (
	"slices"
	"time"
)

// fault injects a fault into a host, or into its links or processes.
type fault func(*World, *host)

// kinds lists the kinds of faults. Each seed uses only some kinds, because one kind can mask the bugs that another
// kind reveals.
var kinds = [][]fault{
	{powerCut, powerCut}, {daemonCrash, daemonCrash}, {freeze, freeze}, {slowDaemon}, {haltCPUs},
	{oneWay, oneWay, cutPair}, {isolate, isolate}, {loss}, {delayMessages}, {election}, {staleLeader, staleLeader},
	{migrationKill, migrationKill, migrationKill}, {stuckGuest}, {guestCrash}, {guestFails}, {hungMonitor},
	{onEdge, onEdge}, {lastMoment, lastMoment, lastMoment}, {diskLost}, {takeOut},
	{holderKill, holderStall}, {daemonStaysDown}, {brokenWatchdog}, {spareOn}, {confirmOff},
	{blackout}, {returnsIsolated}, {crashesIsolated}, {busDown, forgeFrames}, {readOnlyDisk}, {changesWhileIsolated},
	{replaceMachine},
}

// moveFaults lists the faults for seeds that move guests continuously. They are injected at the steps of the moves.
var moveFaults = []fault{
	migrationKill, migrationKill, migrationKill, guestCrash, hungMonitor, hungMonitor, daemonCrash, daemonCrash,
	freeze, slowDaemon, onEdge, oneWay, cutPair, election, guestFails, readOnlyDisk,
}

// chooseFaults selects this seed's fault kinds, the probability of a fault at a step of a move or at a Raft commit,
// and the spacing of the other faults.
func (w *World) chooseFaults() {
	w.withHealthFaults = w.Seed%5 == 2 && w.Script == nil
	if w.Lies {
		w.faults, w.eager, w.pace = lieFaults, 0.01, 2
		return
	}
	if w.moving = w.Seed%3 == 0; w.moving {
		w.faults, w.eager, w.pace = moveFaults, 0.07, 8
		if w.Disks {
			w.faults = slices.Concat(w.faults, []fault{replicaErrors, powerCut, powerCut, isolate, isolate})
		}
		return
	}
	for len(w.faults) < 3 {
		for _, k := range kinds {
			if w.chance(0.5) {
				w.faults = append(w.faults, k...)
			}
		}
	}
	if w.TimingChanges {
		w.faults = append(w.faults, stubbornWatchdog, bootWithOldTiming, lastMoment, isolate)
	}
	if w.Disks {
		w.faults = slices.Concat(w.faults, diskFaults, diskFaults, diskFaults)
	}
	if w.withHealthFaults {
		w.faults = append(w.faults, healthFaults...)
	}
	w.eager = pick(w, []float64{0.005, 0.03, 0.1})
	w.pace = pick(w, []float64{1, 1, 5})
}

// injectFaults injects one random fault and schedules the next.
func (w *World) injectFaults() {
	if w.faultsEnded {
		return
	}
	w.Stats.Faults++
	pick(w, w.faults)(w, pick(w, w.hosts))
	pause := w.between(300*time.Millisecond, 8*time.Second)
	if w.chance(0.3) {
		pause = w.between(0, 300*time.Millisecond) // inject faults in bursts
	}
	w.after(time.Duration(w.pace*float64(pause)), w.injectFaults)
}

// maybeInjectFault injects a fault on a random host with a probability proportional to weight. It is called at critical
// moments, such as a step of a move or a Raft commit.
func (w *World) maybeInjectFault(weight float64, hosts ...*host) {
	if !w.faulty() || w.now < 5*time.Second || !w.chance(weight*w.eager) {
		return
	}
	w.Stats.Faults++
	h, fault := pick(w, hosts), pick(w, w.faults)
	w.after(w.often(time.Millisecond, 100*time.Millisecond), func() {
		if !w.faultsEnded {
			fault(w, h)
		}
	})
}

// maybeIsolateAssignee sometimes partitions a host before it learns of a new assignment, for about one failover delay.
func (w *World) maybeIsolateAssignee(h *host) {
	if w.faulty() && w.now > 5*time.Second && w.chance(w.eager) {
		w.Stats.Faults++
		w.after(time.Millisecond, func() {
			cutOffFor(w, h, w.timingBound().FailoverDelay()+w.between(-time.Second, 3*time.Second))
		})
	}
}

// maybeRevive sometimes brings an unreachable host back at the moment at which it is being declared stopped.
func (w *World) maybeRevive(h *host) {
	if !w.faulty() || !w.chance(0.3) {
		return
	}
	w.after(w.often(5*time.Millisecond, 100*time.Millisecond), func() {
		w.logf(h.name, "comes back")
		w.net.cut = map[[2]string]int{}
		if h.d != nil {
			h.d.thaw()
		}
		h.powerOn()
	})
}

// maybeDelayStart sometimes partitions a host whose daemon is about to create an instance, and delays the creation.
func (w *World) maybeDelayStart(d *daemon) {
	if w.faulty() && w.chance(2*w.eager) {
		w.Stats.Faults++
		d.pause = w.between(0, 2*d.h.timing().Lease)
		cutOffFor(w, d.h, w.between(time.Second, 12*time.Second))
	}
}

// leadElsewhere transfers the leadership to a random host and back to h within t.
func (w *World) leadElsewhere(h *host, t time.Duration) {
	other := pick(w, w.hosts)
	w.after(w.between(0, t/4), func() {
		if w.faulty() {
			w.log.elect(other)
		}
	})
	w.after(w.between(t/2, t), func() {
		if w.faulty() {
			w.log.elect(h)
		}
	})
}

func powerCut(w *World, h *host) {
	h.powerOff("power cut")
	w.after(w.between(time.Second, 15*time.Second), h.powerOn)
}

// diskLost cuts a host's power and boots it again with an empty disk.
func diskLost(w *World, h *host) {
	h.powerOff("power cut")
	w.log.loseLog(h)
	clear(h.claims)
	w.after(w.between(time.Second, 15*time.Second), h.powerOn)
}

func daemonCrash(w *World, h *host) {
	h.endDaemon()
	w.after(w.often(time.Second, 8*time.Second), h.startDaemon)
}

func freeze(w *World, h *host) {
	freezeFor(w, h,
		w.between(50*time.Millisecond, pick(w, []time.Duration{time.Second, 4 * time.Second, 9 * time.Second})))
}

func freezeFor(w *World, h *host, t time.Duration) {
	if d := h.d; d != nil && !d.frozen {
		d.frozen = true
		w.logf(h.name, "daemon %d freezes for %v", d.id, t.Round(time.Millisecond))
		w.after(t, d.thaw)
	}
}

// slowDaemon delays every iteration of a daemon's event loop for a while.
func slowDaemon(w *World, h *host) {
	if d := h.d; d != nil {
		d.slow = w.between(50*time.Millisecond, 1500*time.Millisecond)
		w.logf(h.name, "daemon %d is slow: %v", d.id, d.slow.Round(time.Millisecond))
		w.after(w.between(time.Second, 10*time.Second), func() { d.slow = 0 })
	}
}

// haltCPUs halts the host's CPUs, as a suspend or the firmware might. The hardware watchdog keeps counting.
func haltCPUs(w *World, h *host) {
	if !h.on || w.now < h.asleep {
		return
	}
	t := w.between(100*time.Millisecond, h.timing().WatchdogTimeout)
	freezeFor(w, h, t)
	stallHolderFor(w, h, t)
	h.asleep = w.now + t
	boot := h.boots
	w.after(t, func() {
		if h.boots == boot {
			h.slept += t
		}
	})
}

func oneWay(w *World, h *host) {
	if o := pick(w, w.hosts); o != h {
		w.net.cutFor(h, o, w.between(100*time.Millisecond, 10*time.Second))
	}
}

// cutPair cuts the link between two hosts. The third host still reaches both.
func cutPair(w *World, h *host) {
	if o := pick(w, w.hosts); o != h {
		t := w.between(time.Second, 20*time.Second)
		w.net.cutFor(h, o, t)
		w.net.cutFor(o, h, t)
	}
}

func isolate(w *World, h *host) { cutOffFor(w, h, w.between(100*time.Millisecond, 15*time.Second)) }

func cutOffFor(w *World, h *host, t time.Duration) {
	if w.faultsEnded {
		return // a timer has fired after the faults have ended
	}
	for _, o := range w.hosts {
		if o != h {
			w.net.cutFor(h, o, t)
			w.net.cutFor(o, h, t)
		}
	}
}

func loss(w *World, _ *host) {
	w.net.loss = w.between(50*time.Millisecond, 500*time.Millisecond).Seconds()
	w.logf("", "links lose %.0f %%", 100*w.net.loss)
	w.after(w.between(time.Second, 8*time.Second), func() { w.net.loss = 0 })
}

// delayMessages delays the delivery of messages to the host. They are delivered even if the links are cut by then.
func delayMessages(w *World, h *host) {
	h.messageDelay = w.between(200*time.Millisecond, 5*time.Second)
	w.logf(h.name, "receives messages up to %v late", h.messageDelay.Round(time.Millisecond))
	w.after(w.between(time.Second, 8*time.Second), func() { h.messageDelay = 0 })
}

// staleLeader partitions the leader, delivers old messages to it, and delays the notice that it has been deposed.
func staleLeader(w *World, _ *host) {
	h := w.log.leader
	if h == nil || h.raft.oust || h.d == nil {
		return
	}
	h.raft.oust = true
	delayMessages(w, h)
	w.after(w.between(0, 2*time.Second), func() {
		t := w.between(5*time.Second, 18*time.Second)
		cutOffFor(w, h, t)
		w.after(t, func() { h.raft.oust = false })
	})
}

// onEdge injects a fault that delays every operation with a deadline on this host until just before that deadline.
func onEdge(w *World, h *host) {
	t := w.between(3*time.Second, 20*time.Second)
	h.edge = w.now + t
	w.logf(h.name, "runs every operation just before its deadline for %v", t.Round(time.Millisecond))
}

// lastMoment hangs a daemon at the very end of its lease, usually on a partitioned host. Only the watchdog, or the
// process that holds it, can then stop the guests.
func lastMoment(w *World, h *host) {
	if len(h.procs) == 0 || h.d == nil {
		return
	}
	h.edge = w.now + 30*time.Second
	if w.chance(0.7) {
		cutOffFor(w, h, w.between(8*time.Second, 20*time.Second))
	}
	w.hangAtLeaseEnd(h, h.d, w.between(time.Second, 15*time.Second))
}

func (w *World) hangAtLeaseEnd(h *host, d *daemon, t time.Duration) {
	left := h.trueTime(d.agent.Summary(h.clock()).LeaseLeft)
	switch {
	case h.d != d || w.faultsEnded || w.now > h.edge:
	case left > time.Millisecond:
		w.after(left-time.Millisecond/2, func() { w.hangAtLeaseEnd(h, d, t) })
	default:
		freezeFor(w, h, t)
		if w.chance(0.5) {
			stallHolderFor(w, h, t)
		}
	}
}

// brokenWatchdog makes a host's watchdog reject pets for a while.
func brokenWatchdog(w *World, h *host) {
	if h.on {
		h.dog.broken = true
		w.logf(h.name, "its watchdog rejects pets")
		w.after(w.between(time.Second, 15*time.Second), func() { h.dog.broken = false })
	}
}

func migrationKill(w *World, h *host) {
	for _, g := range slices.Clone(h.migrations) {
		g.vanish()
	}
}

func stuckGuest(w *World, h *host) {
	if len(h.procs) == 0 {
		return
	}
	p := pick(w, h.procs)
	p.stuck = true
	w.logf(h.name, "%s cannot be killed", p)
	if w.chance(0.5) {
		w.after(w.between(time.Second, 10*time.Second), func() { p.stuck, p.freed = false, w.now })
	}
}

func guestCrash(w *World, h *host) {
	if len(h.procs) > 0 {
		if p := pick(w, h.procs); !p.stuck {
			h.remove(p)
		}
	}
}

// hungMonitor makes the monitor of an instance stop responding while the guest keeps running.
func hungMonitor(w *World, h *host) {
	if len(h.procs) > 0 {
		p := pick(w, h.procs)
		p.hungUntil = w.now + w.between(500*time.Millisecond, 15*time.Second)
		w.logf(h.name, "the monitor of %s stops responding", p)
	}
}

// election makes h the leader without any failure, and sometimes returns the leadership to the previous leader.
func election(w *World, h *host) {
	former := w.log.leader
	w.log.elect(h)
	if former != nil && w.chance(0.5) {
		w.after(w.between(500*time.Millisecond, 8*time.Second), func() {
			if !w.faultsEnded {
				w.log.elect(former)
			}
		})
	}
}
