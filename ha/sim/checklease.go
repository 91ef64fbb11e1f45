package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// leaseBook is what the checker knows of leases and watchdogs, in true time.
type leaseBook struct {
	lease   map[string]time.Duration // by machine: until when it was granted one
	terms   map[string]agent.Timing  // by machine: of that lease
	expiry  map[string]time.Duration // by machine: when its watchdog must run out, by all leases that it was granted
	dead    map[string]time.Duration // by machine: when it may be declared stopped, by all of them
	holder  map[string]*daemon       // by machine: which took it in
	leased0 map[string]time.Duration // by machine: since when it has held its lease without a gap
	excused map[string]time.Duration // by machine: when there was last a reason not to pet
	apart   map[string]time.Duration // by machine: when it last had no path to a working leader
}

func newLeaseBook() leaseBook {
	return leaseBook{lease: map[string]time.Duration{}, terms: map[string]agent.Timing{}, expiry: map[string]time.Duration{}, dead: map[string]time.Duration{},
		holder:  map[string]*daemon{},
		leased0: map[string]time.Duration{}, excused: map[string]time.Duration{}, apart: map[string]time.Duration{}}
}

// rounding of a host's clock.
const rounding = 10 * time.Microsecond

// free: the copy may live without a lease, since the log starts its guest elsewhere on
// proof only (replicated.RunIsolated); or it is one of these that has been moved away, and
// that its host does not know to be over. That it never runs again is checked by runs.
func (c *checker) free(p *proc) bool {
	g := c.w.log.state().Guests[p.guest]
	return g.Isolation == replicated.RunIsolated || p.marked && g.MayRun[p.h.name] != p.epoch
}

// bound is a copy on the host that must not outlive its lease, nil for none.
func (c *checker) bound(h *host) *proc {
	for _, p := range h.procs {
		if !c.free(p) {
			return p
		}
	}
	return nil
}

// createdLeased: a copy is created with a lease, as of the last look at the clock.
func (c *checker) createdLeased(p *proc) {
	if c.w.now > c.lease[p.h.machine]+longestFork+rounding {
		c.fail("%s is created on %s, whose lease ended at %.4f s", p, p.h.name, c.lease[p.h.machine].Seconds())
	}
	c.guarded(p.h)
}

// pet: a watchdog is not petted while a copy lives without a lease.
func (c *checker) pet(h *host) {
	if p := c.bound(h); p != nil && c.w.now > c.lease[h.machine]+rounding {
		c.fail("the watchdog of %s is petted, %s lives there and the lease ended at %.4f s", h.name, p, c.lease[h.machine].Seconds())
	}
	c.guarded(h)
	if c.w.now < c.lease[h.machine] && h.dog.timeout > c.terms[h.machine].WatchdogTimeout {
		c.w.Stats.LaggingWatchdogs++
	}
}

// guarded checks that the watchdog of a host with a bound instance runs out no later than the host's leases allow.
func (c *checker) guarded(h *host) {
	if p := c.bound(h); p != nil && h.dog.expires > c.expiry[h.machine]+rounding {
		c.fail("%s lives on %s, whose watchdog runs until %.4f s; its leases allow %.4f s", p, h.name, h.dog.expires.Seconds(), c.expiry[h.machine].Seconds())
	}
}

// removed: no copy outlives the lease by more than the watchdog and the reset; nor
// the lease that the same daemon lost before, whatever it was granted since.
func (c *checker) removed(p *proc) { c.outlives(p) }

func (c *checker) outlives(p *proc) {
	end, expiry, h := c.lease[p.h.machine], c.expiry[p.h.machine], p.h
	if p.lapsed > 0 && p.lapsedBy == h.d && h.d != nil {
		end, expiry = p.lapsed, p.lapsedExpiry
	}
	if c.w.now <= expiry+c.w.Timing.ResetTime+time.Millisecond {
		return
	}
	if !c.free(p) {
		c.fail("%s lives on %s, whose lease ended at %.4f s", p, h.name, end.Seconds())
	} else if !p.ranOn && p.status == agent.Running {
		p.ranOn = true
		c.w.Stats.RanIsolated++
	}
}

// proposed: the present leader declares a host stopped by waiting only after the whole
// waiting period: the reserve in it counts, too.
func (c *checker) proposed(cmd replicated.Command) {
	if cmd.HostGone == nil || cmd.HostGone.Proof != replicated.DelayElapsed || cmd.Term != c.w.log.term {
		return
	}
	for _, h := range c.w.machines(cmd.HostGone.Host) {
		if dead := c.dead[h.machine]; c.w.now < dead-rounding {
			c.fail("%s is declared stopped; the failover delay of its leases lasts until %.4f s", h.machine, dead.Seconds())
		}
	}
}

// leased: the host takes in a grant of a lease that it asked for at that time.
func (c *checker) leased(h *host, asked time.Duration, terms agent.Terms) {
	t := c.w.Timing.With(terms.Timing)
	end := asked + h.trueTime(t.Lease)
	if end <= c.w.now {
		return // ran out on its way
	}
	if c.w.now > min(c.lease[h.machine], h.d.keepsUntil)+rounding { // see held
		c.leased0[h.machine] = c.w.now
	}
	if old := c.lease[h.machine]; c.w.now > old+rounding {
		lost := c.w.now > old+h.trueTime(c.terms[h.machine].Grace())+rounding
		for _, p := range h.procs {
			if lost && !c.free(p) && p.lapsed == 0 && p.born < old && c.holder[h.machine] == h.d {
				p.lapsed, p.lapsedExpiry, p.lapsedBy = old, c.expiry[h.machine], h.d
			}
		}
	}
	if end >= c.lease[h.machine] || c.holder[h.machine] != h.d {
		c.terms[h.machine] = t
	}
	if c.holder[h.machine] != h.d {
		h.d.keepsUntil = 0
	}
	h.d.keepsUntil = max(h.d.keepsUntil, end)
	c.lease[h.machine], c.holder[h.machine] = max(c.lease[h.machine], end), h.d
	c.expiry[h.machine] = max(c.expiry[h.machine], end+c.longest(terms.MaxWatchdogTimeout))
	c.dead[h.machine] = max(c.dead[h.machine], asked+c.longest(t.Lease+t.LeaderLease+terms.MaxWatchdogTimeout+t.ResetTime))
	c.covered(h, c.w.log.state().Config)
}

// learned records a timing that a daemon has read from its disk or from the log. Until its first lease, the daemon
// must keep guests alive for one lease of its saved or its applied timing, whichever is longer.
func (c *checker) learned(d *daemon, t agent.Timing) {
	d.longestLease = max(d.longestLease, t.Lease)
	if c.holder[d.h.machine] != d && (d.keepsUntil == 0 || c.w.now < d.keepsUntil) {
		d.keepsUntil = d.born + d.h.trueTime(max(d.began.Lease, t.Lease))
	}
}

// held reports whether h has a lease that its daemon must honor. A lease ends with the daemon that received it, and
// the next daemon cannot know its length. That makes a difference only if the lease was granted under a longer
// timing than the next daemon has.
func (c *checker) held(h *host) bool {
	return c.w.now < c.lease[h.machine] && (h.d == nil || c.w.now < h.d.keepsUntil)
}

// longest is the true time in which d may pass on a clock that is slow.
func (c *checker) longest(d time.Duration) time.Duration {
	return time.Duration(float64(d) / (1 - float64(c.w.Timing.DriftPPM)/1e6))
}

// killed: a daemon kills p. It must not kill a guest that runs well: one that
// the log wants to run here, on a host with a lease.
func (c *checker) killed(p *proc) {
	g := c.w.log.state().Guests[p.guest]
	c.stopped(p)
	if m := c.w.log.state().Moves[p.guest]; m.Epoch == p.epoch && p.status == agent.Running && c.held(p.h) && c.leased0[p.h.machine] < p.born {
		c.fail("%s is killed on %s, and move %s has let it run: what it has done since is lost", p, p.h.name, m.ID)
	}
	if p.status != agent.Running || !g.WantRunning || p.epoch <= g.StopUpTo || g.Owner != p.h.name || g.Instance != p.epoch || g.MayRun[p.h.name] != p.epoch {
		return
	}
	// What the daemon did not know yet cannot be held against it; and a start
	// that was under way when the lease was lost is undone.
	recent := c.w.now - c.longest(c.w.Timing.Lease)
	ranOn := p.marked && p.markKnown > 0 && c.w.now > p.markKnown+longestJob && c.w.now > p.h.edge+c.w.longestTiming().Lease && c.w.now > p.h.d.holds
	if (c.held(p.h) || ranOn) && c.leased0[p.h.machine] < p.born-2*time.Second && c.wanted[p.guest] < recent && c.wanted[p.guest] < p.born {
		c.fail("%s is killed on %s, where it runs well", p, p.h.name)
	}
}

// excuse notes a reason for which a host's watchdog may run out.
func (c *checker) excuse(h *host) { c.excused[h.machine] = c.w.now }

// expired: a watchdog has run out. A host with a working daemon, with a lease
// or without guests, is not reset.
func (c *checker) expired(h *host) {
	c.sample(h)
	if since := c.w.now - c.excused[h.machine]; since > c.longest(h.dog.timeout)+100*time.Millisecond {
		c.fail("the watchdog of %s runs out, and %v ago there was the last reason for it", h.name, since)
	}
}

// sample is called at least every 100 ms.
func (c *checker) sample(h *host) {
	if !h.up() || h.onEdge() || h.d.slow > 0 || c.w.now < h.d.holds || h.dog.broken || h.d.watchdogTooSlow() || c.w.now > h.booted && len(h.procs) > 0 && c.w.now+100*time.Millisecond > c.lease[h.machine] {
		c.excuse(h)
	}
}

func (c *checker) regular() {
	for _, h := range c.w.hosts {
		c.sample(h)
		c.contact(h)
		for _, p := range h.procs {
			c.outlives(p)
		}
		c.lapsed(h)
	}
	c.drills()
	if c.w.calm {
		c.rest()
	}
}

// killsWithin is what an observation, a kill and one repetition take.
const killsWithin = 1500 * time.Millisecond

// lapsed: a daemon that is awake kills what has no lease, after its grace; a new one
// first waits for its own.
func (c *checker) lapsed(h *host) {
	if !h.up() || c.w.now < h.edge+c.w.longestTiming().Lease || h.d.slow > 0 {
		return
	}
	end := max(c.lease[h.machine]+c.longest(c.terms[h.machine].Grace()), h.d.awake+c.longest(h.d.longestLease)) + killsWithin
	for _, p := range h.procs {
		if !p.stuck && !c.free(p) && c.w.now > end && c.w.now > max(p.born, p.freed)+killsWithin {
			c.fail("%s is not killed on %s, whose lease ended at %.4f s", p, h.name, c.lease[h.machine].Seconds())
		}
	}
}

// Needless stops. A guest that runs well is stopped because its host has lost its
// lease. That was needed if the others declared the copy stopped: they could start
// the guest elsewhere. Where the log never did, the guest was stopped for nothing. And
// where the host had a path to a working leader all the time, it is a fault.

// stopped notes that a daemon, or the watchdog, ends p.
func (c *checker) stopped(p *proc) {
	g := c.w.log.state().Guests[p.guest]
	if p.status == agent.Running && g.WantRunning && p.epoch > g.StopUpTo && g.Owner == p.h.name && g.Instance == p.epoch && !c.held(p.h) {
		c.stops[copyID{p.guest, p.epoch}] = p.h.name
		t := c.w.longestTiming()
		if well := c.w.now - c.apart[p.h.machine]; well > c.longest(t.Lease+t.Grace())+answerWithin {
			c.fail("%s is stopped on %s for a lost lease, and for %v the host has had a path to the leader", p, p.h.name, well)
		}
	}
}

// answerWithin is what a lease may take on a path that works: a lost message, and the
// next request.
const answerWithin = 2 * time.Second

// contact notes when a host has no working path to a working leader: direct, or through
// one other host.
func (c *checker) contact(h *host) {
	l := &c.w.log
	leader := l.leader
	works := func(o *host) bool {
		return o.up() && !o.onEdge() && o.d.slow == 0 && o.mail == 0 && c.w.now > o.d.holds && !o.dog.broken && !o.d.watchdogTooSlow()
	}
	if leader == nil || !l.ready || c.w.now < l.stalled || c.w.net.loss > 0 || !works(h) || !works(leader) || !l.quorum(leader) || len(c.w.hosts) > 3 {
		c.apart[h.machine] = c.w.now
		return
	}
	for _, o := range c.w.hosts {
		if works(o) && (o == leader || o.raft.leads == 0) && c.w.net.linked(h, o) && c.w.net.linked(o, leader) {
			return
		}
	}
	c.apart[h.machine] = c.w.now
}

// ends: a host goes off.
func (c *checker) ends(h *host, why string) {
	if why != byWatchdog {
		return
	}
	for _, p := range h.procs {
		c.stopped(p)
	}
}

// judgeStops once the log has taken the copy's right to run.
func (c *checker) judgeStops(after replicated.State, cmd replicated.Command) {
	for id, host := range c.stops {
		if after.Guests[id.guest].MayRun[host] == id.epoch {
			continue
		}
		delete(c.stops, id)
		if cmd.HostGone != nil {
			c.w.Stats.NeededStops++
		} else {
			c.w.Stats.NeedlessStops++
		}
	}
}
