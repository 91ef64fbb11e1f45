package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

const (
	source      = "source"
	destination = "destination"
)

// phase is the progress of a migrator. The phases follow the sequence in migrate/migratorapi.
type phase string

const (
	connecting phase = "connect"
	streaming  phase = "stream"
	asking     phase = "about-to-stop"
	stopped    phase = "stop"
	draining   phase = "drain"
	loading    phase = "load"
	atReady    phase = "ready"
	decided    phase = "decided" // the source has recorded the handover in a file, but not yet sent its COMMIT message
	committed  phase = "commit"
	running    phase = "running"
	rollback   phase = "rollback"
)

var phases = []phase{connecting, streaming, asking, stopped, draining, loading, atReady, decided, committed, running,
	rollback}

// Timeouts of a move. In the product, moveTimeout comes from the configuration and the others from migrate/move.
const (
	moveTimeout = 8 * time.Second
	runningWait = 5 * time.Second
	margin      = 20 * time.Millisecond
)

// migration simulates one migrator. It lives until it finishes, is killed, or its host is powered off. It may
// outlive the daemon that started it.
type migration struct {
	h     *host
	d     *daemon // the daemon that supervises this migrator
	move  replicated.Move
	role  string
	epoch uint64 // epoch of the instance on this side of the move
	phase phase
	dieAt phase // phase in which an injected fault kills this migrator; "" for none
	alive bool

	standby  bool // on the source: the process keeps a standby current, and does not ask to stop the guest
	listens  bool
	peer     *migration
	broken   bool // this side knows that the connection is broken
	deadline time.Duration
}

// later calls do after d, unless the migrator has exited by then. If the host's CPUs are halted, it waits
// until they run again.
func (g *migration) later(d time.Duration, do func()) {
	g.h.w.after(d, func() {
		switch {
		case !g.alive:
		case g.h.w.now < g.h.asleep:
			g.later(g.h.asleep-g.h.w.now, do)
		default:
			do()
		}
	})
}

// enter records a new phase and reports whether the migrator is still alive.
func (g *migration) enter(p phase) bool {
	g.phase = p
	g.h.w.logf(g.h.name, "%s process of %s: %s", g.role, g.move.ID, p)
	g.h.w.maybeInjectFault(1, g.h.w.host(g.move.From), g.h.w.host(g.move.To))
	if !g.alive {
		return false
	}
	if g.dieAt == p {
		g.vanish()
		return false
	}
	return true
}

// vanish terminates the migrator abruptly, as SIGKILL or a power loss does.
func (g *migration) vanish() {
	if g.alive {
		g.h.w.logf(g.h.name, "%s process of %s is killed in %s", g.role, g.move.ID, g.phase)
		g.exit(agent.MoveResult{Outcome: plan.Failed, Why: "the migration process exited unexpectedly"})
	}
}

func (g *migration) finish(o plan.Outcome, why string) {
	g.h.w.logf(g.h.name, "%s process of %s: %s %s", g.role, g.move.ID, o, why)
	g.exit(agent.MoveResult{Outcome: o, Why: why})
}

func (g *migration) exit(r agent.MoveResult) {
	g.alive = false
	g.h.migrations = slices.DeleteFunc(g.h.migrations, func(o *migration) bool { return o == g })
	if g.peer != nil {
		g.peer.later(g.h.w.often(20*time.Millisecond, 3*time.Second), g.peer.linkBroke)
	}
	if w := g.h.w; w.faulty() && g.role == source && r.Outcome != plan.Moved && w.chance(0.1) {
		g.h.edge = w.now + 6*time.Second // delay the cleanup so that it overlaps with the next move
	}
	g.d.after(g.h.w.often(2*time.Millisecond, 200*time.Millisecond), func() { g.d.migrationEnded(g, r) })
}

func (g *migration) instance() *proc { return g.h.find(g.move.Guest, g.epoch) }

// send sends a frame to the peer. TCP retransmits while the link is cut, even after the sender has exited. The
// receiver may still process data that arrived before the connection broke.
func (g *migration) send(do func()) {
	w, p, from, boot := g.h.w, g.peer, g.h, g.h.boots
	if p == nil {
		return
	}
	var fly func(d time.Duration)
	fly = func(d time.Duration) {
		w.after(d, func() {
			switch {
			case !p.alive:
			case w.net.open(from, p.h) && !w.chance(w.net.loss):
				do()
			case w.chance(0.2) || !from.on || from.boots != boot:
				p.linkBroke()
				g.later(w.often(20*time.Millisecond, 3*time.Second), g.linkBroke)
			default:
				fly(w.between(50*time.Millisecond, 500*time.Millisecond))
			}
		})
	}
	fly(w.often(4*time.Millisecond, 2*time.Second))
}

func (g *migration) begin() {
	if g.role == destination {
		g.listen()
	} else {
		g.connect()
	}
}

// abort simulates an abort request on the migrator's standard input, or the closing of that input. It has no
// effect once the guest has been handed over to the destination.
func (g *migration) abort(why string) {
	switch {
	case !g.alive || g.phase == decided || g.phase == committed || g.phase == running || g.phase == rollback:
	case g.role == destination:
		g.finish(plan.Failed, why)
	default:
		g.giveUp(plan.Failed, why)
	}
}

func (g *migration) linkBroke() {
	if !g.alive || g.broken {
		return
	}
	g.broken = true
	switch {
	case g.phase == decided || g.phase == running || g.phase == rollback:
	case g.phase == committed && g.role == source:
		g.finish(plan.Failed, "COMMIT was sent, RUNNING did not come: the link broke")
	case g.phase == committed:
	default:
		g.abort("the link broke")
	}
}

// giveUp ends a move before the guest is handed over, and resumes the guest on the source if it was stopped.
func (g *migration) giveUp(o plan.Outcome, why string) {
	if g.phase != stopped && g.phase != draining && g.phase != atReady {
		g.finish(o, why)
		return
	}
	if !g.enter(rollback) {
		return
	}
	g.later(g.h.w.often(10*time.Millisecond, 10*time.Second), func() {
		p := g.instance()
		if p == nil || !g.h.w.faultsEnded && g.h.w.chance(0.05) {
			g.finish(plan.Failed, why+"; the guest could not be resumed")
			return
		}
		p.run()
		g.finish(plan.RolledBack, why)
	})
}

// listen starts the migrator on the destination.
func (g *migration) listen() {
	if !g.enter(connecting) {
		return
	}
	if !g.move.Standby {
		g.later(moveTimeout+5*time.Second, func() { g.abort("timed out") })
	}
	g.later(g.h.w.often(10*time.Millisecond, time.Second), func() {
		if g.instance() == nil {
			g.finish(plan.Failed, "no QEMU")
			return
		}
		g.listens = true
		g.d.after(time.Millisecond, func() {
			g.d.post(agent.IncomingReady{Move: g.move.ID, Addresses: []string{g.h.name + ":1"}})
		})
	})
}

// connect starts the migrator on the source.
func (g *migration) connect() {
	w := g.h.w
	if !g.enter(connecting) {
		return
	}
	if !g.standby {
		g.later(moveTimeout, func() { g.abort("timed out") })
	}
	g.later(w.often(20*time.Millisecond, 2*time.Second), func() {
		p := g.instance()
		if p == nil || p.status != agent.Running {
			g.finish(plan.Failed, "the guest does not run")
			return
		}
		if slices.ContainsFunc(g.h.migrations, func(o *migration) bool {
			return o != g && o.d == g.d && o.role == source && o.instance() == p && o.phase == streaming
		}) && w.faultsEnded {
			w.check.fail("two migration processes of one daemon send %s", p)
		}
		for _, o := range w.host(g.move.To).migrations {
			if o.move.ID == g.move.ID && o.role == destination && o.listens && o.peer == nil && w.net.linked(g.h, o.h) {
				g.peer, o.peer = o, g
			}
		}
		if g.peer == nil {
			g.finish(plan.Failed, "the destination does not respond")
			return
		}
		g.peer.phase = streaming
		g.stream()
	})
}

func (g *migration) stream() {
	w := g.h.w
	if !g.enter(streaming) {
		return
	}
	if g.standby {
		g.keepWarm()
		return
	}
	g.later(w.between(50*time.Millisecond, pick(w, []time.Duration{200 * time.Millisecond, 3 * time.Second})), g.ask)
}

// ask asks the daemon for permission to stop the guest.
func (g *migration) ask() {
	switch w := g.h.w; {
	case g.phase != streaming:
	case !w.faultsEnded && w.chance(0.1):
		g.finish(plan.Refused, "needs 1.4x the link")
	case g.enter(asking):
		g.d.after(time.Millisecond, func() { g.d.post(agent.MoveAsksToStop{Move: g.move.ID}) })
	}
}

// stop stops the guest for the switchover. It is called when the daemon gives its permission.
func (g *migration) stop() {
	w := g.h.w
	if g.phase != asking || !g.enter(stopped) {
		return
	}
	w.check.standbyCommits(g)
	g.deadline = w.now + time.Duration(g.move.BudgetMs)*time.Millisecond - margin
	g.later(g.deadline-w.now, func() {
		if g.phase == stopped || g.phase == draining || g.phase == atReady {
			g.giveUp(plan.RolledBack, "the deadline passed")
		}
	})
	g.later(w.often(5*time.Millisecond, 100*time.Millisecond), func() {
		p := g.instance()
		if g.phase != stopped {
			return
		}
		if p == nil {
			g.giveUp(plan.Failed, "QEMU is gone")
			return
		}
		p.pause()
		if g.enter(draining) {
			g.later(w.between(5*time.Millisecond, 150*time.Millisecond), func() { g.send(g.peer.load) })
		}
	})
}

// load runs on the destination when it has received all of the guest's memory and state.
func (g *migration) load() {
	if g.phase != streaming || !g.enter(loading) {
		return
	}
	g.later(g.h.w.often(20*time.Millisecond, 400*time.Millisecond), func() {
		p := g.instance()
		if p == nil {
			g.finish(plan.Failed, "QEMU is gone")
			return
		}
		if g.phase != loading {
			return
		}
		p.loaded = true
		if g.enter(atReady) {
			g.d.progress(g, atReady)
			g.send(g.peer.ready)
		}
	})
}

// ready runs on the source when the destination's READY message reports that it has the whole guest. It records the
// handover in a commit file, and then sends the COMMIT message, which lets the destination run the guest.
func (g *migration) ready() {
	w := g.h.w
	if g.phase != draining {
		return
	}
	if !g.enter(atReady) {
		return
	}
	if w.now >= g.deadline {
		g.giveUp(plan.RolledBack, "READY came after the deadline")
		return
	}
	if !g.reverseMirror() {
		g.giveUp(plan.RolledBack, "the destination lacks a write")
		return
	}
	if w.Break != ForgetsCommitFile {
		g.h.commits[g.move.ID] = true
	}
	if !g.enter(decided) {
		return
	}
	g.later(w.often(time.Millisecond, 3*time.Second), func() {
		g.phase = committed
		w.logf(g.h.name, "COMMIT of %s is sent", g.move.ID)
		g.d.superviseCommit(g)
		g.send(g.peer.commit)
		if g.dieAt == committed {
			g.vanish()
			return
		}
		if g.broken {
			g.finish(plan.Failed, "COMMIT could not be sent")
			return
		}
		g.later(runningWait, func() {
			if g.phase == committed {
				g.finish(plan.Failed, "COMMIT was sent, RUNNING did not come")
			}
		})
	})
}

// commit runs on the destination when the source's COMMIT message, which lets it run the guest, arrives.
func (g *migration) commit() {
	w := g.h.w
	if g.phase != atReady || !g.enter(committed) {
		return
	}
	g.d.progress(g, committed)
	g.later(w.often(3*time.Millisecond, 5*time.Second), func() {
		p := g.instance()
		if p == nil {
			g.finish(plan.Failed, "QEMU is gone")
			return
		}
		p.run()
		if !g.enter(running) {
			return
		}
		g.d.progress(g, running)
		g.send(g.peer.confirmed)
		g.later(w.often(10*time.Millisecond, time.Second), func() {
			if !w.faultsEnded && w.chance(0.05) {
				g.finish(plan.Failed, "wait for the guest to run: timed out") // the guest runs anyway
				return
			}
			g.finish(plan.Moved, "")
		})
	})
}

// confirmed runs on the source when the destination's RUNNING message confirms that the guest runs there.
func (g *migration) confirmed() {
	if g.phase == committed && g.enter(running) {
		g.later(g.h.w.often(10*time.Millisecond, 2*time.Second), func() { g.finish(plan.Moved, "") })
	}
}
