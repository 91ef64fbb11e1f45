package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// The second way of COMMIT, as appliance/daemon/moves and migrate/supervise have it. A source
// that has committed never runs again by itself, so that COMMIT may be repeated:
// when no RUNNING follows, the source's daemon tells the destination's, which ends
// its gateway and lets the copy run in the gateway's place.

const (
	retryWait   = time.Second            // for the destination's daemon to answer
	answerWait  = 2 * time.Second        // for the destination to decide
	commitWait  = 250 * time.Millisecond // for COMMIT behind the end of a gateway that had loaded the guest
	runningSoon = 10 * time.Millisecond  // in which RUNNING mostly follows
	reportWait  = 100 * time.Millisecond // for the answer before the source's end is reported
	runWait     = time.Second            // for the copy to run
)

// arrival of a guest, as its destination's daemon knows it.
type arrival struct {
	loaded    bool // the guest is complete here
	committed bool // COMMIT has come, by either way
	ran       bool
	closed    bool // the gateway is gone and COMMIT had not come: it counts no more
	decided   bool
	onDecided []func()
	onCommit  []func()
}

func (a *arrival) commit() {
	if !a.committed {
		a.committed = true
		runAll(&a.onCommit)
	}
}

func runAll(list *[]func()) {
	all := *list
	*list = nil
	for _, f := range all {
		f()
	}
}

// progress is a line that a destination's gateway writes for its daemon: lost if the
// gateway ends before it is read.
func (d *daemon) progress(g *gateway, p phase) {
	a := d.arrivals[g.move.ID]
	if a == nil {
		return
	}
	d.after(d.h.w.often(time.Millisecond, 50*time.Millisecond), func() {
		switch {
		case d.ended[g]:
		case p == atReady:
			a.loaded = true
		case p == committed:
			a.commit()
		case p == running:
			a.ran = true
		}
	})
}

// decide says, once the gateway is gone, whether its copy runs, and lets it run
// when COMMIT has come.
func (d *daemon) decide(g *gateway, moved bool, then func(runs bool)) {
	a := d.arrivals[g.move.ID]
	end := func(ran bool) {
		a.ran = a.ran || moved || ran
		a.closed, a.decided = true, true
		runAll(&a.onDecided)
		then(a.ran)
	}
	if moved || a.ran {
		end(true)
		return
	}
	due := false
	run := func() {
		if due {
			return
		}
		due = true
		a.closed = !a.committed
		if !a.committed {
			end(false)
			return
		}
		d.runIncoming(g, end)
	}
	if a.committed || !a.loaded {
		run()
		return
	}
	a.onCommit = append(a.onCommit, run)
	d.after(commitWait, run)
}

// runIncoming lets the copy run in its gateway's place.
func (d *daemon) runIncoming(g *gateway, end func(bool)) {
	if d.agent.View(d.h.clock()).LeaseLeft <= 0 {
		end(false)
		return
	}
	w := d.h.w
	begun := w.now
	d.after(w.often(3*time.Millisecond, 2*time.Second), func() {
		p := g.copy()
		if w.now-begun > runWait || p == nil || w.now < p.deaf || !p.loaded {
			end(false)
			return
		}
		if p.status != agent.Running {
			w.say(d.h.name, "%s is let run in its gateway's place", p)
			w.Stats.SecondCommits++
		}
		p.run()
		end(true)
	})
}

// commitAgain is the destination's daemon, asked by the source's.
func (d *daemon) commitAgain(from string, move string, answer func(runs bool)) {
	m, ok := d.agent.State().FindMove(move)
	if !ok || m.From != from || m.To != d.h.name {
		answer(false)
		return
	}
	g, a := d.gates[move], d.arrivals[move]
	if g == nil || a == nil || a.closed {
		answer(d.hasRun(m))
		return
	}
	a.commit()
	d.after(runningSoon, func() {
		if a.ran || a.decided {
			answer(a.ran)
			return
		}
		answered := false
		once := func() {
			if !answered {
				answered = true
				answer(a.decided && a.ran)
			}
		}
		a.onDecided = append(a.onDecided, once)
		g.vanish()
		d.after(answerWait, once)
	})
}

func (d *daemon) hasRun(m replicated.Move) bool {
	if m.Phase == replicated.Finished {
		return m.Outcome == replicated.Moved
	}
	return slices.ContainsFunc(d.agent.View(d.h.clock()).Instances, func(c agent.Observed) bool {
		return c.Guest == m.Guest && c.Epoch == m.Epoch && c.Status == agent.Running
	})
}

// retry is the source's question to the destination's daemon: one for each move.
type retry struct {
	done, runs bool
	waiting    []func()
}

// retryCommit tells the destination's daemon that the move has committed, and then
// what it answered, at the latest after wait (0: however long it takes).
func (d *daemon) retryCommit(m replicated.Move, wait time.Duration, then func(runs bool)) {
	r := d.retries[m.ID]
	if r == nil {
		r = &retry{}
		d.retries[m.ID] = r
		d.askDestination(m, r)
	}
	told := false
	tell := func() {
		if !told {
			told = true
			then(r.done && r.runs)
		}
	}
	if r.done {
		tell()
		return
	}
	r.waiting = append(r.waiting, tell)
	if wait > 0 {
		d.after(wait, tell)
	}
}

func (d *daemon) askDestination(m replicated.Move, r *retry) {
	done := func(runs bool) {
		if !r.done {
			r.done, r.runs = true, runs
			runAll(&r.waiting)
		}
	}
	if !d.h.marks[m.ID] { // the marker alone makes it lawful
		done(false)
		return
	}
	d.h.w.net.call(d, d.h.w.host(m.To), func(there *daemon, answer func(func())) {
		there.commitAgain(d.h.name, m.ID, func(runs bool) { answer(func() { done(runs) }) })
	})
	d.after(retryWait, func() { done(false) })
}

// superviseCommit repeats COMMIT when no RUNNING follows within the margin.
func (d *daemon) superviseCommit(g *gateway) {
	d.after(margin, func() {
		if !g.alive || g.phase != committed {
			return
		}
		d.retryCommit(g.move, 0, func(runs bool) {
			switch {
			case !g.alive || g.phase != committed:
			case runs:
				g.later(time.Millisecond, func() {
					if g.phase == committed {
						g.finish(replicated.Moved, "RUNNING did not come; the destination's daemon says that the guest runs")
					}
				})
			default:
				g.vanish()
			}
		})
	})
}
