package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// daemon is one life of appliance/daemon on a host. While it is frozen nothing
// of it runs; what comes meanwhile is done when it thaws.
type daemon struct {
	h       *host
	id      int
	agent   agent.Agent
	began   agent.Timing  // saved when it began
	timing  agent.Timing  // of the configuration that it has applied
	born    time.Duration // true time
	tick    time.Duration // the interval of its ticker
	tickers int           // number of that ticker
	frozen  bool
	held    []func()
	saw     map[copyID]bool // running, for the checker
	awake   time.Duration   // true time since which it has not been frozen

	// For the checker: the true time until which this daemon must keep guests alive, and the longest lease of the
	// configurations that it has known.
	keepsUntil, longestLease time.Duration

	events []agent.Event
	busy   bool            // a run of the loop is due
	slow   time.Duration   // what the loop takes for each run, beside the usual
	jobs   map[string]bool // in flight, by key
	pause  time.Duration   // before the next job
	holds  time.Duration   // true time until which some job waits: a start may be open
	looks  bool            // an observation is under way
	again  []func()

	leases
	moves
	drill conducting
}

func newDaemon(h *host, id int) *daemon {
	d := &daemon{h: h, id: id, began: h.saved, timing: h.saved, born: h.w.now, awake: h.w.now, saw: map[copyID]bool{}, jobs: map[string]bool{}, leases: newLeases(), moves: newMoves(),
		agent: agent.New(agent.Config{Self: h.name, Role: h.role, Timing: h.saved, Boot: h.boot(), Level: h.release, Fences: h.w.Fences, Wakes: h.w.wakes(),
			Automation: plan.Automation{RestoreAfter: restoreAfter, PartnersMayShare: h.w.Seed%2 == 0}}, h.clock())}
	h.w.check.learned(d, h.saved)
	return d
}

// run does something in this daemon: never after its end, and not while frozen.
func (d *daemon) run(do func()) {
	switch {
	case d.h.d != d:
	case d.frozen:
		d.held = append(d.held, do)
	default:
		do()
	}
}

func (d *daemon) after(t time.Duration, do func()) { d.h.w.after(t, func() { d.run(do) }) }

func (d *daemon) thaw() {
	if d.h.d != d || !d.frozen {
		return
	}
	d.h.w.say(d.h.name, "daemon %d thaws", d.id)
	d.frozen, d.awake = false, d.h.w.now
	held := d.held
	d.held = nil
	for _, do := range held {
		d.run(do)
	}
}

// begin starts the daemon's goroutines.
func (d *daemon) begin() {
	d.h.w.log.restart(d.h)
	d.post(agent.Tick{})
	d.resetTicker()
	d.endsDrills()
	if d.h.w.ailing {
		d.measuring()
	}
	if d.h.role == replicated.Server {
		d.observing()
	}
	if d.h.w.Break == SelfResume {
		for _, p := range d.h.procs {
			d.after(time.Second, p.run)
		}
	}
}

// resetTicker starts a new ticker if the agent needs another interval.
func (d *daemon) resetTicker() {
	if interval := d.agent.TickInterval(); interval != d.tick {
		d.tick = interval
		d.tickers++
		d.ticking(d.tickers)
	}
}

func (d *daemon) ticking(ticker int) {
	d.after(d.h.trueTime(d.tick), func() {
		if ticker == d.tickers {
			d.post(agent.Tick{})
			d.ticking(ticker)
		}
	})
}

func (d *daemon) observing() {
	d.observe(func() {})
	d.after(d.h.trueTime(d.h.timing().Lease/8), d.observing)
}

// post hands an event to the loop, which takes events in order.
func (d *daemon) post(e agent.Event) {
	d.events = append(d.events, e)
	if !d.busy {
		d.busy = true
		d.after(d.slow+d.h.w.often(time.Millisecond, 20*time.Millisecond), d.loop)
	}
}

func (d *daemon) loop() {
	d.busy = false
	for len(d.events) > 0 && d.h.d == d {
		e := d.events[0]
		d.events = d.events[1:]
		d.step(e)
	}
}

func (d *daemon) step(e agent.Event) {
	d.h.w.Stats.Steps++
	d.learn(e)
	if r, ok := e.(agent.LeaseReply); ok && r.Granted {
		d.h.w.check.leased(d.h, d.asked[r.AskedAt], r.Terms)
	}
	actions := d.agent.Advance(d.h.clock(), e)
	d.resetTicker()
	d.tell("<", e)
	for _, a := range actions {
		d.tell(">", a)
		d.do(a)
	}
}

// learn keeps for the checker what this daemon has been told.
func (d *daemon) learn(e agent.Event) {
	if s, ok := e.(agent.StateChanged); ok {
		d.followConfig(s.State.Config)
		d.h.w.check.learned(d, d.timing)
	}
	if o, ok := e.(agent.GuestsObserved); ok {
		for _, c := range o.Copies {
			if c.Status == agent.Running {
				d.saw[copyID{c.Guest, c.Epoch}] = true
			}
			if p := d.h.find(c.Guest, c.Epoch); p != nil && c.RunsIsolated && p.markKnown == 0 {
				p.markKnown = d.h.w.now
			} else if p != nil && !c.RunsIsolated {
				p.markKnown = 0
			}
		}
	}
}

// observe looks at the processes once: first which there are, then at each of
// them. Observations do not overlap.
func (d *daemon) observe(then func()) {
	if d.looks {
		d.again = append(d.again, func() { d.observe(then) })
		return
	}
	d.looks = true
	asked := d.h.clock()
	w := d.h.w
	d.after(w.often(2*time.Millisecond, 50*time.Millisecond), func() {
		var found []*proc
		for _, p := range d.h.procs {
			if !p.hidden {
				found = append(found, p)
			}
		}
		d.after(w.often(2*time.Millisecond, time.Second), func() {
			var copies []agent.Observed
			for _, p := range found {
				if p.look() == agent.Unclear && d.h.w.Break == KillsTheDeaf {
					d.h.kill(p.guest, p.epoch)
				}
				copies = append(copies, agent.Observed{Guest: p.guest, Epoch: p.epoch, Status: p.look(), PID: 1, RunsIsolated: p.marked})
			}
			d.post(agent.GuestsObserved{Asked: asked, Copies: copies})
			d.looks = false
			next := d.again
			d.again = nil
			for _, do := range next {
				do()
			}
			then()
		})
	})
}
