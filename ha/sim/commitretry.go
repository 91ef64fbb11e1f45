package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// This file models how appliance/daemon/guests/moves and migrate/supervise resend COMMIT, the message with which a
// move's source hands the guest over. The source never resumes the guest on its own after that, so the message can be
// repeated safely. If the destination's confirmation (RUNNING) does not arrive, the source's daemon notifies the
// destination's daemon, which terminates its migrator and resumes the instance itself.

const (
	retryWait  = time.Second     // timeout for the response of the destination's daemon
	answerWait = 2 * time.Second // timeout for the destination's decision
	// how long the source's COMMIT message is still accepted after a migrator that received all memory has
	// exited
	commitWait = 250 * time.Millisecond
	// usual time from the source's COMMIT message to the destination's RUNNING message
	runningSoon = 10 * time.Millisecond
	reportWait  = 100 * time.Millisecond // how long the source waits for the response before it reports
	runWait     = time.Second            // timeout for resuming the instance
)

// arrival is the state of an incoming guest on the destination's daemon.
type arrival struct {
	loaded    bool // the instance has all of its memory
	committed bool // the source's COMMIT message has arrived, through the migrator or the daemon
	ran       bool
	closed    bool // the migrator exited before the COMMIT message, so a later one is ignored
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

// progress delivers a progress line from the destination's migrator to its daemon. The line is lost if the
// process exits before the daemon reads it.
func (d *daemon) progress(g *migration, p phase) {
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

// decide determines, after the destination's migrator has exited, whether the guest runs there. It resumes the
// guest if the source has handed it over (the COMMIT message has arrived).
func (d *daemon) decide(g *migration, moved bool, then func(runs bool)) {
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

// runIncoming resumes the destination instance of a move after its migrator has exited.
func (d *daemon) runIncoming(g *migration, end func(bool)) {
	if d.agent.Summary(d.h.clock()).LeaseLeft <= 0 {
		end(false)
		return
	}
	w := d.h.w
	begun := w.now
	d.after(w.often(3*time.Millisecond, 2*time.Second), func() {
		p := g.instance()
		if w.now-begun > runWait || p == nil || w.now < p.hungUntil || !p.loaded {
			end(false)
			return
		}
		if p.status != agent.Running {
			w.logf(d.h.name, "the daemon resumes %s after its migration process exited", p)
			w.Stats.SecondCommits++
		}
		p.run()
		end(true)
	})
}

// commitAgain runs on the destination's daemon. It handles the COMMIT message, which hands the guest over, when the
// source's daemon resends it.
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
		return m.Outcome == plan.Moved
	}
	return slices.ContainsFunc(d.agent.Summary(d.h.clock()).Instances, func(c agent.Observed) bool {
		return c.Guest == m.Guest && c.Epoch == m.Epoch && c.Status == agent.Running
	})
}

// retry is the state of the source's attempt to resend the COMMIT message to the destination's daemon. There is one
// attempt per move.
type retry struct {
	done, runs bool
	waiting    []func()
}

// retryCommit notifies the destination's daemon that the source has handed the guest over, and passes the response to
// onResponse. It waits for at most wait, or indefinitely if wait is 0.
func (d *daemon) retryCommit(m replicated.Move, wait time.Duration, onResponse func(runs bool)) {
	r := d.retries[m.ID]
	if r == nil {
		r = &retry{}
		d.retries[m.ID] = r
		d.askDestination(m, r)
	}
	notified := false
	notify := func() {
		if !notified {
			notified = true
			onResponse(r.done && r.runs)
		}
	}
	if r.done {
		notify()
		return
	}
	r.waiting = append(r.waiting, notify)
	if wait > 0 {
		d.after(wait, notify)
	}
}

func (d *daemon) askDestination(m replicated.Move, r *retry) {
	done := func(runs bool) {
		if !r.done {
			r.done, r.runs = true, runs
			runAll(&r.waiting)
		}
	}
	if !d.h.commits[m.ID] { // COMMIT may be repeated only if the commit file exists
		done(false)
		return
	}
	d.h.w.net.call(d, d.h.w.host(m.To), func(there *daemon, answer func(func())) {
		there.commitAgain(d.h.name, m.ID, func(runs bool) { answer(func() { done(runs) }) })
	})
	d.after(retryWait, func() { done(false) })
}

// superviseCommit resends the source's COMMIT message if the destination does not confirm in time that the guest runs.
func (d *daemon) superviseCommit(g *migration) {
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
						g.finish(plan.Moved,
							"RUNNING did not arrive, but the destination reports that the guest runs")
					}
				})
			default:
				g.vanish()
			}
		})
	})
}
