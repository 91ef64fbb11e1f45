package sim

import (
	"slices"
	"time"
)

// fault hits one host, or what hangs on it.
type fault func(*World, *host)

// kinds of faults. A seed knows some of them only: what hides behind one kind is
// found where the others are quiet.
var kinds = [][]fault{
	{powerCut, powerCut}, {daemonCrash, daemonCrash}, {freeze, freeze}, {slowDaemon}, {standStill},
	{oneWay, oneWay, cutPair}, {isolate, isolate}, {loss}, {lateMail}, {election}, {deafLeader, deafLeader},
	{gatewayKill, gatewayKill, gatewayKill}, {stuckGuest}, {guestCrash}, {deafMonitor},
	{onEdge, onEdge}, {lastMoment, lastMoment, lastMoment}, {diskLost}, {takeOut}, {brokenWatchdog}, {spareOn}, {confirmOff},
}

// ofMoves are the faults of seeds in which guests are moved all the time. They come at
// the steps of the moves.
var ofMoves = []fault{gatewayKill, gatewayKill, gatewayKill, guestCrash, deafMonitor, deafMonitor, daemonCrash, daemonCrash, freeze, slowDaemon, onEdge, oneWay, cutPair, election}

// chooseFaults for this seed, how eagerly they come at a step of a move or of the log,
// and how long nothing happens between others.
func (w *World) chooseFaults() {
	w.ailing = w.Seed%5 == 2 && w.Script == nil
	if w.moving = w.Seed%3 == 0; w.moving {
		w.faults, w.eager, w.pace = ofMoves, 0.07, 8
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
	if w.ailing {
		w.faults = append(w.faults, ills...)
	}
	w.eager = pick(w, []float64{0.005, 0.03, 0.1})
	w.pace = pick(w, []float64{1, 1, 5})
}

// trouble is one fault, and then the next.
func (w *World) trouble() {
	if w.calm {
		return
	}
	w.Stats.Faults++
	pick(w, w.faults)(w, pick(w, w.hosts))
	pause := w.between(300*time.Millisecond, 8*time.Second)
	if w.chance(0.3) {
		pause = w.between(0, 300*time.Millisecond) // faults like company
	}
	w.after(time.Duration(w.pace*float64(pause)), w.trouble)
}

// tempt makes a fault on one of the hosts likely right now: at a step of a
// move, or of the log, where it may hurt most.
func (w *World) tempt(weight float64, hosts ...*host) {
	if !w.faulty() || w.now < 5*time.Second || !w.chance(weight*w.eager) {
		return
	}
	w.Stats.Faults++
	h, fault := pick(w, hosts), pick(w, w.faults)
	w.after(w.often(time.Millisecond, 100*time.Millisecond), func() {
		if !w.calm {
			fault(w, h)
		}
	})
}

// keepFrom cuts a host off before it hears what it is to start, until it is about to be
// declared stopped.
func (w *World) keepFrom(h *host) {
	if w.faulty() && w.now > 5*time.Second && w.chance(w.eager) {
		w.Stats.Faults++
		w.after(time.Millisecond, func() { cutOffFor(w, h, w.timingBound().FailoverDelay()+w.between(-time.Second, 3*time.Second)) })
	}
}

// comeBack brings a silent host back at the very moment at which it is being
// declared stopped.
func (w *World) comeBack(h *host) {
	if !w.faulty() || !w.chance(0.3) {
		return
	}
	w.after(w.often(5*time.Millisecond, 100*time.Millisecond), func() {
		w.say(h.name, "comes back")
		w.net.cut = map[[2]string]int{}
		if h.d != nil {
			h.d.thaw()
		}
		h.powerOn()
	})
}

// distract cuts a host off when its daemon is about to create a copy, and holds the
// daemon's hand.
func (w *World) distract(d *daemon) {
	if w.faulty() && w.chance(2*w.eager) {
		w.Stats.Faults++
		d.pause = w.between(0, 2*d.h.timing().Lease)
		cutOffFor(w, d.h, w.between(time.Second, 12*time.Second))
	}
}

// leadElsewhere gives the leadership away and back within t.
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

// diskLost: the host comes back with an empty disk.
func diskLost(w *World, h *host) {
	h.powerOff("power cut")
	w.log.loseLog(h)
	w.after(w.between(time.Second, 15*time.Second), h.powerOn)
}

func daemonCrash(w *World, h *host) {
	h.endDaemon()
	w.after(w.often(time.Second, 8*time.Second), h.startDaemon)
}

func freeze(w *World, h *host) {
	freezeFor(w, h, w.between(50*time.Millisecond, pick(w, []time.Duration{time.Second, 4 * time.Second, 9 * time.Second})))
}

func freezeFor(w *World, h *host, t time.Duration) {
	if d := h.d; d != nil && !d.frozen {
		d.frozen = true
		w.say(h.name, "daemon %d freezes for %v", d.id, t.Round(time.Millisecond))
		w.after(t, d.thaw)
	}
}

// slowDaemon: it goes on, and each round of its loop takes long.
func slowDaemon(w *World, h *host) {
	if d := h.d; d != nil {
		d.slow = w.between(50*time.Millisecond, 1500*time.Millisecond)
		w.say(h.name, "daemon %d is slow: %v", d.id, d.slow.Round(time.Millisecond))
		w.after(w.between(time.Second, 10*time.Second), func() { d.slow = 0 })
	}
}

// standStill: the host's CPUs stand still (suspended, or held by its firmware); the
// watchdog's hardware does not.
func standStill(w *World, h *host) {
	if !h.on || w.now < h.asleep {
		return
	}
	t := w.between(100*time.Millisecond, h.timing().WatchdogTimeout)
	freezeFor(w, h, t)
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

// cutPair: two hosts do not hear each other, the third hears both.
func cutPair(w *World, h *host) {
	if o := pick(w, w.hosts); o != h {
		t := w.between(time.Second, 20*time.Second)
		w.net.cutFor(h, o, t)
		w.net.cutFor(o, h, t)
	}
}

func isolate(w *World, h *host) { cutOffFor(w, h, w.between(100*time.Millisecond, 15*time.Second)) }

func cutOffFor(w *World, h *host, t time.Duration) {
	for _, o := range w.hosts {
		if o != h {
			w.net.cutFor(h, o, t)
			w.net.cutFor(o, h, t)
		}
	}
}

func loss(w *World, _ *host) {
	w.net.loss = w.between(50*time.Millisecond, 500*time.Millisecond).Seconds()
	w.say("", "links lose %.0f %%", 100*w.net.loss)
	w.after(w.between(time.Second, 8*time.Second), func() { w.net.loss = 0 })
}

// lateMail: what comes to the host is read late, also when its links are cut by then.
func lateMail(w *World, h *host) {
	h.mail = w.between(200*time.Millisecond, 5*time.Second)
	w.say(h.name, "reads its mail up to %v late", h.mail.Round(time.Millisecond))
	w.after(w.between(time.Second, 8*time.Second), func() { h.mail = 0 })
}

// deafLeader: the leader is cut off, reads what had come before, and is told late
// that it does not lead any more.
func deafLeader(w *World, _ *host) {
	h := w.log.leader
	if h == nil || h.raft.oust || h.d == nil {
		return
	}
	h.raft.oust = true
	lateMail(w, h)
	w.after(w.between(0, 2*time.Second), func() {
		t := w.between(5*time.Second, 18*time.Second)
		cutOffFor(w, h, t)
		w.after(t, func() { h.raft.oust = false })
	})
}

// onEdge: whatever has a deadline on this host happens just before it.
func onEdge(w *World, h *host) {
	t := w.between(3*time.Second, 20*time.Second)
	h.edge = w.now + t
	w.say(h.name, "is late with everything for %v", t.Round(time.Millisecond))
}

// lastMoment: the host is cut off, and its daemon hangs at the very end of its
// lease: its guests live until the watchdog resets it.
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
	left := h.trueTime(d.agent.View(h.clock()).LeaseLeft)
	switch {
	case h.d != d || w.calm || w.now > h.edge:
	case left > time.Millisecond:
		w.after(left-time.Millisecond/2, func() { w.hangAtLeaseEnd(h, d, t) })
	default:
		freezeFor(w, h, t)
	}
}

// brokenWatchdog takes no pets for a while.
func brokenWatchdog(w *World, h *host) {
	if h.on {
		h.dog.broken = true
		w.say(h.name, "its watchdog takes no pets")
		w.after(w.between(time.Second, 15*time.Second), func() { h.dog.broken = false })
	}
}

func gatewayKill(w *World, h *host) {
	for _, g := range slices.Clone(h.gateways) {
		g.vanish()
	}
}

func stuckGuest(w *World, h *host) {
	if len(h.procs) == 0 {
		return
	}
	p := pick(w, h.procs)
	p.stuck = true
	w.say(h.name, "%s will not die", p)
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

// deafMonitor: the guest runs on, and its monitor does not answer.
func deafMonitor(w *World, h *host) {
	if len(h.procs) > 0 {
		p := pick(w, h.procs)
		p.deaf = w.now + w.between(500*time.Millisecond, 15*time.Second)
		w.say(h.name, "the monitor of %s is deaf", p)
	}
}

// election hands the leadership to somebody else although nothing is wrong, and
// sometimes back.
func election(w *World, h *host) {
	former := w.log.leader
	w.log.elect(h)
	if former != nil && w.chance(0.5) {
		w.after(w.between(500*time.Millisecond, 8*time.Second), func() {
			if !w.calm {
				w.log.elect(former)
			}
		})
	}
}
