package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// daemon simulates one process lifetime of appliance/daemon on a host. While it is frozen, none of its code runs, and
// incoming work is queued until it thaws.
type daemon struct {
	h       *host
	id      int
	agent   agent.Agent
	began   agent.Timing  // the host's saved timing when the daemon started
	timing  agent.Timing  // timing of the last applied configuration
	born    time.Duration // true time
	tick    time.Duration // the interval of its ticker
	tickers int           // sequence number of the current ticker
	frozen  bool
	held    []func()
	saw     map[instanceID]bool // instances that the daemon saw running; used by the checker
	rivals  map[string]bool     // guests of which this daemon found another instance; used by the checker
	awake   time.Duration       // simulated time since which the daemon has not been frozen

	// These fields are for the checker. They hold the simulated time until which this daemon must keep guests alive,
	// and the longest lease duration in any configuration that the daemon has seen.
	keepsUntil, longestLease time.Duration
	// graceEnds is the end of the grace period after the lease that ends at keepsUntil.
	graceEnds time.Duration

	gaveUpLog time.Duration // simulated time at which the daemon gave up a superseded log, or 0

	events []agent.Event
	busy   bool            // an iteration of the event loop is scheduled
	slow   time.Duration   // extra delay for each iteration of the event loop
	jobs   map[string]bool // in flight, by key
	pause  time.Duration   // extra delay before the next job
	// simulated time until which a background job of the daemon, such as a guest's start, is delayed
	holds    time.Duration
	scanning bool // a process scan is in progress
	again    []func()

	leases
	confirmations
	holderClient
	moves
	keeper
	drill drillRunner
}

func newDaemon(h *host, id int) *daemon {
	cfg := agent.Config{
		Self:       h.name,
		Role:       h.role,
		Timing:     h.saved,
		Boot:       h.boot(),
		Level:      h.release,
		Claims:     h.loadClaims(),
		Fences:     h.w.Fences,
		Wakes:      h.w.wakes(),
		Automation: plan.Automation{RestoreAfter: restoreAfter},
	}
	d := &daemon{
		h:      h,
		id:     id,
		began:  h.saved,
		timing: h.saved,
		born:   h.w.now,
		awake:  h.w.now,
		saw:    map[instanceID]bool{},
		rivals: map[string]bool{},
		jobs:   map[string]bool{},
		leases: newLeases(),
		moves:  newMoves(),
		keeper: newKeeper(),
		agent:  agent.New(cfg, h.clock()),
	}
	d.confirmations = confirmations{h.clock(), map[string]time.Duration{}}
	h.w.check.learned(d, h.saved)
	return d
}

// run calls do in this daemon. It drops do if the daemon has exited, and defers it while the daemon is frozen.
func (d *daemon) run(do func()) {
	switch {
	case d.h.d != d:
	case d.frozen:
		d.held = append(d.held, do)
	default:
		do()
	}
}

func (d *daemon) after(t time.Duration, do func()) { d.h.w.schedule(t, d, do) }

func (d *daemon) thaw() {
	if d.h.d != d || !d.frozen {
		return
	}
	d.h.w.logf(d.h.name, "daemon %d thaws", d.id)
	d.frozen, d.awake = false, d.h.w.now
	held := d.held
	d.held = nil
	for _, do := range held {
		d.run(do)
	}
}

// begin starts the daemon's goroutines.
func (d *daemon) begin() {
	d.h.log().restart(d.h)
	d.post(agent.Tick{})
	d.resetTicker()
	d.endsDrills()
	if d.h.w.withHealthFaults {
		d.measuring()
	}
	if d.h.role == replicated.Server {
		d.observing()
	}
	if d.h.w.Disks {
		d.keepDisks()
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
	d.reportSilences()
	if d.h.w.Lies {
		d.sendPlacements()
	}
	d.observe(func() {})
	d.after(d.h.trueTime(d.h.timing().Lease/8), d.observing)
}

// post queues an event for the event loop, which handles events first in, first out.
func (d *daemon) post(e agent.Event) {
	d.events = append(d.events, e)
	if !d.busy {
		d.busy = true
		d.after(d.slow+d.h.w.often(time.Millisecond, 20*time.Millisecond), d.loop)
	}
}

func (d *daemon) loop() {
	d.busy = false
	for i := 0; i < len(d.events) && d.h.d == d; i++ { // a step may post further events
		d.step(d.events[i])
	}
	d.events = d.events[:0]
}

func (d *daemon) step(e agent.Event) {
	d.h.w.Stats.Steps++
	d.learn(e)
	if r, ok := e.(agent.LeaseReply); ok && r.Granted {
		d.h.w.check.leased(d.h, d.asked[r.AskedAt], r.Terms)
	}
	actions := d.agent.Advance(d.h.clock(), e)
	d.resetTicker()
	d.trace("<", e)
	for _, a := range actions {
		d.trace(">", a)
		d.do(a)
	}
}

// learn records for the checker what this daemon knows after event e.
func (d *daemon) learn(e agent.Event) {
	if s, ok := e.(agent.StateChanged); ok {
		d.followConfig(s.State.Config)
		d.h.w.check.learned(d, d.timing)
	}
	if o, ok := e.(agent.GuestsObserved); ok {
		for _, c := range o.Instances {
			if c.Status == agent.Running {
				d.saw[instanceID{c.Guest, c.Epoch}] = true
			}
			p := d.h.find(c.Guest, c.Epoch)
			if p == nil {
				continue
			}
			p.reported = c.Status
			if c.RunsIsolated && p.exemptKnown == 0 {
				p.exemptKnown = d.h.w.now
			} else if !c.RunsIsolated {
				p.exemptKnown = 0
			}
		}
	}
}

// observe scans the host's processes once. It first lists them and then queries each. Scans do not overlap.
func (d *daemon) observe(then func()) {
	if d.scanning {
		d.again = append(d.again, func() { d.observe(then) })
		return
	}
	d.scanning = true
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
			var instances []agent.Observed
			for _, p := range found {
				if p.queryStatus() == agent.Unclear && d.h.w.Break == KillsUnresponsive {
					d.h.kill(p.guest, p.epoch)
				}
				instances = append(instances, agent.Observed{
					Guest:        p.guest,
					Epoch:        p.epoch,
					Status:       p.queryStatus(),
					PID:          p.pid,
					StartedAlone: p.alone,
					RunsIsolated: p.exempt,
				})
			}
			d.post(agent.GuestsObserved{Asked: asked, Instances: instances})
			d.scanning = false
			next := d.again
			d.again = nil
			for _, do := range next {
				do()
			}
			then()
		})
	})
}
