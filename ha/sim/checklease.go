package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// leaseBook is the checker's record of leases and watchdogs. All maps are keyed by machine, and all times are on the
// simulator's global clock.
type leaseBook struct {
	lease       map[string]time.Duration // end of the machine's lease
	terms       map[string]agent.Timing  // timing of that lease
	expiry      map[string]time.Duration // latest watchdog expiry that the machine's leases allow
	graceEnds   map[string]time.Duration // end of the grace period after the lease that ends last
	dead        map[string]time.Duration // earliest time at which the machine may be declared stopped
	holder      map[string]*daemon       // daemon that received the lease
	leasedSince map[string]time.Duration // since when the machine has held a lease without a gap
	excused     map[string]time.Duration // last time with a valid reason not to pet the watchdog
	apart       map[string]time.Duration // last time without a network path to a working leader
}

func newLeaseBook() leaseBook {
	return leaseBook{
		lease:       map[string]time.Duration{},
		terms:       map[string]agent.Timing{},
		expiry:      map[string]time.Duration{},
		graceEnds:   map[string]time.Duration{},
		dead:        map[string]time.Duration{},
		holder:      map[string]*daemon{},
		leasedSince: map[string]time.Duration{},
		excused:     map[string]time.Duration{},
		apart:       map[string]time.Duration{},
	}
}

// rounding is the tolerance for rounding errors in a host's clock.
const rounding = 10 * time.Microsecond

// free reports whether instance p may exist without a lease. That is true if its guest's failover policy is fenced or
// pinned. It is also true for an instance that is flagged to run without a lease, if its guest was moved away without
// its host's knowledge. checker.runs verifies that such an instance never runs again.
func (c *checker) free(p *proc) bool {
	g := c.w.log.state().Guests[p.guest]
	return g.OutlivesWaiting() || p.exempt && g.MayRun[p.h.name] != p.epoch
}

// bound returns an instance on the host that must not outlive the lease, or nil.
func (c *checker) bound(h *host) *proc {
	for _, p := range h.procs {
		if !c.free(p) {
			return p
		}
	}
	return nil
}

// createdLeased checks that the host held a lease when it last read the clock before it created p.
func (c *checker) createdLeased(p *proc) {
	if c.w.now > max(c.lease[p.h.machine], p.h.stalledStart)+longestFork+rounding {
		c.fail("%s is created on %s, whose lease ended at %.4f s", p, p.h.name, c.lease[p.h.machine].Seconds())
	}
	c.guarded(p.h)
}

// pet checks that the watchdog is not petted while an instance that needs a lease exists without one.
func (c *checker) pet(h *host) {
	if p := c.bound(h); p != nil && c.w.now > c.lease[h.machine]+rounding {
		c.fail("the watchdog of %s is petted while %s exists there, but the lease ended at %.4f s",
			h.name, p, c.lease[h.machine].Seconds())
	}
	c.guarded(h)
	if c.w.now < c.lease[h.machine] && h.dog.timeout > c.terms[h.machine].WatchdogTimeout {
		c.w.Stats.LaggingWatchdogs++
	}
}

// guarded checks the watchdog of a host with an instance that needs a lease. The watchdog must expire no later than the
// host's leases allow.
func (c *checker) guarded(h *host) {
	if p := c.bound(h); p != nil && h.dog.expires > c.expiry[h.machine]+rounding {
		c.fail("%s lives on %s, whose watchdog runs until %.4f s; its leases allow %.4f s",
			p, h.name, h.dog.expires.Seconds(), c.expiry[h.machine].Seconds())
	}
}

// removed checks that p did not outlive its lease by more than the watchdog timeout and the reset time. If the same
// daemon lost a lease earlier, that lease counts, regardless of later grants.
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

// proposed checks that the current leader declares a host stopped by DelayElapsed only after the full failover delay,
// including its safety margin.
func (c *checker) proposed(cmd replicated.Command) {
	if cmd.HostGone == nil || cmd.HostGone.Proof != replicated.DelayElapsed || cmd.Term != c.w.log.term {
		return
	}
	for _, h := range c.w.machines(cmd.HostGone.Host) {
		if dead := c.dead[h.machine]; c.w.now < dead-rounding {
			c.fail("%s is declared stopped; the failover delay of its leases lasts until %.4f s",
				h.machine, dead.Seconds())
		}
	}
}

// leased records that the host has received a lease. asked is the time of the request on the simulator's global clock.
func (c *checker) leased(h *host, asked time.Duration, terms agent.Terms) {
	if h.retired {
		c.fail("%s gets a lease after it was replaced", h.machine)
	}
	t := c.w.Timing.With(terms.Timing)
	end := asked + h.trueTime(t.Lease)
	if end <= c.w.now {
		return // the lease expired in transit
	}
	if c.w.now > min(c.lease[h.machine], h.d.keepsUntil)+rounding { // see held
		c.leasedSince[h.machine] = c.w.now
	}
	if old := c.lease[h.machine]; c.w.now > old+rounding {
		lost := c.w.now > old+h.trueTime(c.terms[h.machine].Grace())+rounding
		for _, p := range h.procs {
			if lost && !c.free(p) && p.lapsed == 0 && p.born < old && c.holder[h.machine] == h.d {
				p.lapsed, p.lapsedExpiry, p.lapsedBy = old, c.expiry[h.machine], h.d
			}
		}
	}
	if end >= c.lease[h.machine] {
		c.graceEnds[h.machine] = end + h.trueTime(t.Grace())
	}
	if end >= c.lease[h.machine] || c.holder[h.machine] != h.d {
		c.terms[h.machine] = t
	}
	if c.holder[h.machine] != h.d {
		h.d.keepsUntil = 0
	}
	if end >= h.d.keepsUntil {
		h.d.graceEnds = end + c.longest(t.Grace())
	}
	h.d.keepsUntil = max(h.d.keepsUntil, end)
	c.lease[h.machine], c.holder[h.machine] = max(c.lease[h.machine], end), h.d
	c.expiry[h.machine] = max(c.expiry[h.machine], end+c.longest(terms.MaxWatchdogTimeout))
	c.dead[h.machine] = max(c.dead[h.machine],
		asked+c.longest(t.Lease+t.LeaderLease+terms.MaxWatchdogTimeout+t.ResetTime))
	c.covered(h, c.w.log.state().Config)
}

// learned records a timing that a daemon has read from its disk or from the Raft log. Until it gets its first lease,
// the daemon must keep guests alive for one lease duration. Of the two timings, the one with the longer lease applies.
func (c *checker) learned(d *daemon, t agent.Timing) {
	d.longestLease = max(d.longestLease, t.Lease)
	if c.holder[d.h.machine] != d && (d.keepsUntil == 0 || c.w.now < d.keepsUntil) {
		d.keepsUntil = d.born + d.h.trueTime(max(d.began.Lease, t.Lease))
	}
}

// held reports whether h has a lease during which its daemon must keep the guests alive. A restarted daemon does not
// know how long its predecessor's lease was, so that lease counts only as far as the new daemon's own timing allows.
func (c *checker) held(h *host) bool {
	return c.w.now < c.lease[h.machine] && (h.d == nil || c.w.now < h.d.keepsUntil)
}

// longest returns how much time passes on the simulator's global clock while the slowest possible host clock advances
// by d.
func (c *checker) longest(d time.Duration) time.Duration {
	return time.Duration(float64(d) / (1 - float64(c.w.Timing.DriftPPM)/1e6))
}

// killed checks a daemon's kill of p. A daemon must not kill a healthy instance that should run on this host while the
// host holds a lease.
func (c *checker) killed(p *proc) {
	if p.doomed || p.alone && p.h.d != nil && p.h.d.rivals[p.guest] {
		return // see killsFailed and claims
	}
	g := c.w.log.state().Guests[p.guest]
	c.stopped(p)
	if m := c.w.log.state().Moves[p.guest]; m.Epoch == p.epoch && p.status == agent.Running && c.held(p.h) &&
		c.leasedSince[p.h.machine] < p.born {
		c.fail("%s is killed on %s after move %s resumed it, so its progress since then is lost", p, p.h.name, m.ID)
	}
	if p.status != agent.Running || !g.WantRunning || p.epoch <= g.StopUpTo || g.Owner != p.h.name ||
		g.Instance != p.epoch || g.MayRun[p.h.name] != p.epoch {
		return
	}
	// Allow for changes that the daemon could not know yet. Also allow it to undo a start that was in progress when
	// the lease was lost.
	recent := c.w.now - c.longest(c.w.Timing.Lease)
	ranOn := p.exempt && p.exemptKnown > 0 && c.w.now > p.exemptKnown+longestJob &&
		c.w.now > p.h.edge+c.w.longestTiming().Lease && c.w.now > p.h.d.holds
	if (c.held(p.h) || ranOn) && c.leasedSince[p.h.machine] < p.born-2*time.Second && c.wanted[p.guest] < recent &&
		c.wanted[p.guest] < p.born {
		c.fail("%s is killed on %s, although it is healthy and should run there", p, p.h.name)
	}
}

// excuse records that the host currently has a valid reason to let its watchdog expire.
func (c *checker) excuse(h *host) { c.excused[h.machine] = c.w.now }

// expired checks a watchdog expiry. A fault of the daemon alone is no reason for a reset.
func (c *checker) expired(h *host) {
	c.sample(h)
	if since := c.w.now - c.excused[h.machine]; since > c.longest(h.dog.timeout)+100*time.Millisecond {
		c.fail("the watchdog of %s expired, but the last valid reason for that was %v ago", h.name, since)
	}
}

// sample records whether the host's watchdog may expire now. It is called at least every 100 ms.
func (c *checker) sample(h *host) {
	unleased := c.w.now+100*time.Millisecond > c.lease[h.machine]
	// such a daemon replaces a failed watchdog holder process before the watchdog expires
	attended := h.up() && h.d.slow == 0 && h.d.hasDevice && !unleased
	slow := h.dog.timeout != c.terms[h.machine].WatchdogTimeout && (h.dog.stubborn || c.w.Break == KeepsTimeout)
	stuck := h.forks > 0 || slices.ContainsFunc(h.procs, func(p *proc) bool { return p.stuck && !p.exempt })
	if !h.holder.works() && !attended || c.w.now < h.asleep || h.onEdge() || h.dog.broken || slow ||
		stuck && (unleased || h.holder.works() && h.clock() > h.holder.state.Permit.Until) {
		c.excuse(h)
	}
}

// killedByHolder checks that the process that pets the watchdog was allowed to kill a guest instance. That process must
// not kill an instance that is flagged to run without a lease. Nor may it kill any instance until the lease and the
// grace period after the lease have ended.
func (c *checker) killedByHolder(p *proc) {
	h := p.h
	c.w.Stats.HolderKills++
	c.stopped(p)
	renews := h.up() && h.d.slow == 0 && c.w.now > max(h.d.awake, h.edge)+c.w.longestTiming().WatchdogTimeout
	// The holder keeps the lease that ends last, with its grace period, even if a later daemon has another timing.
	ends := min(c.graceEnds[h.machine], c.lease[h.machine]+h.trueTime(c.terms[h.machine].Grace()))
	grace := c.holder[h.machine] == h.d && c.w.now < ends-rounding
	if p.exempt && p.exemptAt < h.holder.scannedAt ||
		renews && (c.held(h) || grace) && c.leasedSince[h.machine] < p.born-2*time.Second {
		c.fail("the holder of %s kills %s, which may run there", h.name, p)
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
		c.claims(h)
		if h.disowned != nil {
			c.endsSplitBrain(h)
		}
	}
	c.drills()
	if c.twoLogs() {
		c.recovered()
	}
	if c.w.faultsEnded && !c.converged {
		c.checkConverged()
	}
}

// killsWithin is the time allowed for one process scan, one kill and one retry.
const killsWithin = 1500 * time.Millisecond

// lapsed checks that a responsive daemon kills instances without a lease after the grace period. A restarted daemon
// may first wait for its own lease.
func (c *checker) lapsed(h *host) {
	if !h.up() || c.w.now < h.edge+c.w.longestTiming().Lease || h.d.slow > 0 {
		return
	}
	end := max(c.lease[h.machine]+c.longest(c.terms[h.machine].Grace()), h.d.graceEnds,
		h.d.awake+c.longest(h.d.longestLease)) + killsWithin
	for _, p := range h.procs {
		if !p.stuck && !c.free(p) && c.w.now > end && c.w.now > max(p.born, p.freed)+killsWithin {
			c.fail("%s is not killed on %s, whose lease ended at %.4f s", p, h.name, c.lease[h.machine].Seconds())
		}
	}
}

// A healthy guest is stopped when its host loses the lease. The stop was needed if the leader also declared the
// instance stopped, because the guest could then start elsewhere. Otherwise the stop was needless. If the host had a
// path to a working leader the entire time, the stop is a violation.

// stopped records that a daemon or the watchdog has terminated p.
func (c *checker) stopped(p *proc) {
	g := c.w.log.state().Guests[p.guest]
	if p.status == agent.Running && g.WantRunning && p.epoch > g.StopUpTo && g.Owner == p.h.name &&
		g.Instance == p.epoch && !c.held(p.h) {
		c.stops[instanceID{p.guest, p.epoch}] = p.h.name
		t := c.w.longestTiming()
		if well := c.w.now - c.apart[p.h.machine]; well > c.longest(t.Lease+t.Grace())+answerWithin {
			c.fail("%s is stopped on %s for a lost lease, although the host has had a path to the leader for %v",
				p, p.h.name, well)
		}
	}
}

// answerWithin is the time allowed for getting a lease over a working path. It covers one lost message and a retry.
const answerWithin = 2 * time.Second

// contact records the current time if the host cannot reach a working leader, either directly or through one other
// host.
func (c *checker) contact(h *host) {
	l := &c.w.log
	leader := l.leader
	works := func(o *host) bool {
		return o.up() && !o.onEdge() && o.d.slow == 0 && o.messageDelay == 0 && c.w.now > o.d.holds && !o.dog.broken &&
			c.w.now > o.mutedUntil && !o.d.watchdogTooSlow() && o.holder.works()
	}
	if leader == nil || !l.ready || c.w.now < l.stalled || c.w.net.loss > 0 || !works(h) || !works(leader) ||
		!l.quorum(leader) || len(c.w.hosts) > 3 {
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

// ends records the instances that stop when a host is reset by its watchdog.
func (c *checker) ends(h *host, why string) {
	if why != byWatchdog {
		return
	}
	for _, p := range h.procs {
		c.stopped(p)
	}
}

// classifyStops counts each guest that was stopped for a lost lease as a needed or a needless stop, once the cluster
// state no longer lists its instance as possibly running.
func (c *checker) classifyStops(after replicated.State, cmd replicated.Command) {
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
