package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// In some runs the site loses its quorum, and an operator recovers the Raft log on one host, the survivor. The
// survivor may lack the newest entries. Each other host has either lost its log while its guests keep running, or is
// switched off and later returns with the old log. Such hosts may form a quorum of the old log and start guests before
// they reach the survivor. That split brain cannot be prevented, but it must end when the hosts meet.

// recovery is the state of a run's quorum recovery.
type recovery struct {
	survivor *host
	old      *raftLog // the superseded log; nil before the recovery
	// ended is the simulated time at which no host depended on the superseded log any more, or 0.
	ended time.Duration
}

// recoveryFaults lists the faults of a run with a recovery. None of them keeps a daemon from killing an instance.
var recoveryFaults = []fault{
	powerCut, daemonCrash, oneWay, cutPair, isolate, loss, delayMessages, election, guestCrash, migrationKill,
}

// log returns the Raft log that the host belongs to. A host without a log can join only the newest log.
func (h *host) log() *raftLog {
	if h.raft.superseded {
		return h.w.recovery.old
	}
	return &h.w.log
}

func (h *host) identity() replicated.Identity {
	return replicated.Identity{Log: h.raft.lineage, Member: h.name + "/" + h.machine, Boot: h.boot()}
}

// begin commits the first entry of a bootstrapped or recovered log.
func (l *raftLog) begin(h *host, c replicated.BeginSite) {
	l.leader = h
	l.apply(&entry{command: replicated.Command{
		By:        replicated.Requester{Name: h.name, Role: replicated.RoleHost},
		BeginSite: &c,
	}})
	l.leader = nil
	h.joins(l)
}

// joins records that the host belongs to the log l, and notifies its daemon.
func (h *host) joins(l *raftLog) {
	if lineage := l.state().Site.Lineage; h.raft.lineage != lineage {
		if h.raft.lineage = lineage; h.d != nil {
			h.d.post(agent.LogChanged{Log: lineage})
		}
	}
}

// planRecovery bootstraps the first log, and schedules its recovery.
func (w *World) planRecovery() {
	w.faults, w.eager, w.pace = recoveryFaults, 0.005, pick(w, []float64{1, 5})
	w.log.begin(w.hosts[0], replicated.BeginSite{ID: "first"})
	for _, h := range w.hosts {
		h.joins(&w.log)
		h.raft.stored = len(w.log.entries)
	}
	w.after(w.between(8*time.Second, 15*time.Second), func() {
		h, lag := pick(w, w.hosts), pick(w, []time.Duration{0, w.between(0, 18*time.Second)})
		cutOffFor(w, h, lag)
		w.after(lag, func() { w.recoverOn(h) })
	})
}

// recoverOn ends the quorum and recovers the log on host h at the same moment, which is the worst case.
func (w *World) recoverOn(h *host) {
	if !h.up() {
		if w.now < w.Faults-25*time.Second {
			w.after(time.Second, func() { w.recoverOn(h) })
		}
		return
	}
	l := &w.log
	old := *l
	old.leader, old.pending = nil, nil
	w.recovery = recovery{survivor: h, old: &old}
	var others []string
	for _, o := range w.hosts {
		if o != h {
			others = append(others, o.name)
			w.leaveQuorum(o)
			w.voidClaims(o.name)
		}
	}
	clear(w.check.restartBook)
	w.Stats.Recoveries++
	w.logf(h.name, "RECOVERS THE LOG, and loses %d entries", len(l.entries)-h.raft.stored)
	l.states, l.entries = slices.Clone(l.states[:h.raft.stored+1]), slices.Clone(l.entries[:h.raft.stored])
	for name, g := range l.state().Guests {
		// requests in the lost entries no longer count
		w.check.restartBook[instanceID{name, g.Instance}] = l.state().NextStartCause(g, "") == plan.CauseRestart
		if g.Owner != "" && l.state().PartnerOn(g.Owner, g) != "" { // the move that separated them may be lost too
			w.check.share[[2]string{name, g.Owner}] = true
		}
	}
	l.voters, l.pending, l.term, l.reconfigured = members{}.with(h), nil, l.term+1, w.now
	h.raft.leads, h.raft.leader, h.raft.knows = 0, "", l.voters
	h.d.post(agent.LeadershipChanged{})
	l.begin(h, replicated.BeginSite{ID: "recovered", Replaces: l.state().Site.ID, Unconfirmed: others})
	w.every(100*time.Millisecond, func() {
		if w.recovery.ended == 0 {
			old.heartbeat()
			w.greet()
		}
	})
}

// leaveQuorum makes a host lose its log, or switches it off until after the recovery.
func (w *World) leaveQuorum(h *host) {
	if w.chance(0.25) {
		h.endDaemon()
		h.raft = raft{incarnation: h.raft.incarnation + 1}
		if w.chance(0.5) {
			clear(h.claims)
		}
		w.after(w.between(0, time.Second), h.startDaemon)
		return
	}
	h.powerOff("switched off before the recovery")
	h.raft.superseded, h.absent, h.dead = true, true, true
	w.after(w.between(time.Second, 15*time.Second), func() {
		if h.dead = false; w.chance(0.8) {
			apart := w.between(0, 25*time.Second)
			w.net.cutFor(h, w.recovery.survivor, apart)
			w.net.cutFor(w.recovery.survivor, h, apart)
		}
		h.powerOn()
	})
}

// greet models the greetings of package raftlog between hosts of different logs.
func (w *World) greet() {
	for _, from := range w.hosts {
		for _, to := range w.hosts {
			if from.log() == to.log() || !from.up() || !to.up() || !w.net.linked(from, to) || !w.chance(0.2) {
				continue
			}
			own, sender := to.raft.lineage, from.raft.lineage
			accepted := own.ID != "" && from.raft.leads != 0 && !sender.Conflicts(own)
			if sender.Supersedes(own) || accepted {
				to.giveUpLog(from)
			}
		}
	}
	if !slices.ContainsFunc(w.hosts, (*host).dependsOnOldLog) {
		w.recovery.ended = w.now
	}
}

// dependsOnOldLog reports whether the host still has the superseded log, or a claim or an instance that only that log
// allows.
func (h *host) dependsOnOldLog() bool {
	state := h.w.log.state()
	for _, c := range h.claims {
		if c.Site != state.Site.ID && h != h.w.recovery.survivor {
			return true
		}
	}
	return h.raft.lineage != state.Site.Lineage || slices.ContainsFunc(h.procs, func(p *proc) bool {
		g := state.Guests[p.guest]
		return g.MayRun[h.name] != p.epoch && !state.IsStandby(p.guest, p.epoch) || p.exempt && !g.OutlivesWaiting()
	})
}

// giveUpLog makes the host set its log aside, and join the log of another host as a new member.
func (h *host) giveUpLog(other *host) {
	h.w.logf(h.name, "gives up its log for the log of %s", other.name)
	if other.raft.superseded {
		h.w.check.report("%s gives up the recovered log for the log that it superseded", h.name)
		return
	}
	h.log().drop(h)
	h.raft = raft{incarnation: h.raft.incarnation + 1}
	h.d.post(agent.LeadershipChanged{})
	h.joins(other.log())
	h.d.gaveUpLog = h.w.now
	h.w.Stats.LogsGivenUp++
}

// twoLogs reports whether an instance or a lease from the superseded log may exist. The checkers' records assume one
// log, so only checker.recovered applies meanwhile.
func (c *checker) twoLogs() bool {
	r := &c.w.recovery
	return r.old != nil && (r.ended == 0 || c.w.now < r.ended+c.inheritedLimit())
}

// inheritedLimit is how long a host that has given up its log may keep an instance that runs twice.
func (c *checker) inheritedLimit() time.Duration {
	return c.longest(c.w.Timing.FailoverDelay()) + 2*killsWithin
}

// recovered checks a site that has two logs:
//
//   - A host that has given up its log kills the instances that need a lease at once, and any other instance that runs
//     twice within the failover delay.
//   - No other instance runs twice. In particular, the recovered log waits for the leases of the hosts that have only
//     lost their logs.
//   - Every host joins the recovered log, and gives up all that only the old log allowed, once
//     the faults have ended.
func (c *checker) recovered() {
	r := &c.w.recovery
	if r.ended == 0 && c.w.now > c.w.Faults+20*time.Second {
		c.report("a host still depends on the superseded log 20 s after the last fault")
	}
	oldEpochs := r.old.state().HighestEpoch()
	for _, guest := range siteGuests {
		running := c.running(guest)
		var current *proc
		for _, p := range running {
			h := p.h
			inherited := h != r.survivor && p.epoch <= oldEpochs
			if inherited && h.raft.superseded && len(running) > 1 {
				c.w.Stats.RanUnderOldLog++
			}
			if p.excused = p.excused || inherited && (p.exempt || h.absent); !p.excused {
				if current != nil {
					c.report("two instances run after a recovery: %s on %s and %s on %s",
						p, h.name, current, current.h.name)
				}
				current = p
			}
			if !inherited || h.d == nil || h.d.gaveUpLog == 0 {
				continue
			}
			since := c.w.now - max(h.d.gaveUpLog, p.born, p.exemptAt)
			if !p.exempt && p.exemptAt < h.d.gaveUpLog && since > 2*killsWithin ||
				len(running) > 1 && since > c.inheritedLimit() {
				c.report("%s still runs on %s, which gave up the log of that instance %v ago", p, h.name, since)
			}
		}
	}
}
