package sim

import (
	"fmt"
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// This file models standbys. The general checkers cover their safety: an instance may run only on a host that
// Guest.MayRun has listed for its epoch.

// standbyPoll is the interval at which a migrator that keeps a standby notices a fault.
const standbyPoll = 700 * time.Millisecond

// chooseStandbys gives each guest of a run with Options.Standby a policy, and lets an operator prepare drains.
func (w *World) chooseStandbys() {
	w.standby = map[string]plan.StandbyPolicy{}
	for _, name := range siteGuests {
		w.standby[name] = plan.StandbyOff
		if w.Standby {
			w.standby[name] = pick(w, []plan.StandbyPolicy{plan.StandbyWarm, plan.StandbyWarm, plan.StandbyAuto})
		}
	}
	if w.Standby {
		w.every(5*time.Second, func() {
			if c := (replicated.PrepareDrain{Host: pick(w, w.hosts).name, On: w.chance(0.7)}); w.faulty() {
				w.submit(replicated.Command{By: engineer, PrepareDrain: &c})
			}
			if c := (replicated.ResetEstimates{Guest: pick(w, siteGuests[:])}); w.faulty() && w.chance(0.1) {
				w.submit(replicated.Command{By: engineer, ResetEstimates: &c})
			}
		})
	}
}

// keepWarm is the source's migrator between the first copy and the move.
func (g *migration) keepWarm() {
	g.later(standbyPoll, func() {
		switch p := g.instance(); {
		case !g.standby:
		case p == nil || p.status != agent.Running:
			g.finish(plan.Failed, "the guest does not run")
		case !g.h.w.net.linked(g.h, g.peer.h):
			g.linkBroke()
		default:
			g.keepWarm()
		}
	})
}

// takeOver makes the migrator of a standby move the guest.
func (d *daemon) takeOver(m replicated.Move) {
	g := d.gates[m.ID]
	if g == nil {
		d.post(agent.MoveResult{Move: m.ID, Outcome: plan.Failed, Why: "the standby has no migration process"})
		return
	}
	g.later(time.Millisecond, func() {
		g.move, g.standby = m, false
		g.later(moveTimeout, func() { g.abort("timed out") })
		if g.phase == streaming {
			g.ask()
		}
	})
}

// standbyCommits checks that the destination of a move knows of that move when the source may stop the guest. It would
// otherwise take the running guest for a standby, and kill it.
func (c *checker) standbyCommits(g *migration) {
	if d := g.peer.d; d == g.peer.h.d && d.agent.State().IsStandby(g.move.Guest, g.move.Epoch) {
		c.fail("move %s stops the guest, but host %s knows only its standby", g.move.ID, g.move.To)
	}
}

// appliedToStandbys checks that no standby outlives the instance whose memory it has.
func (c *checker) appliedToStandbys(after replicated.State) {
	for name, b := range after.Standbys {
		if g := after.Guests[name]; g.Owner != b.From || g.Instance > b.Epoch {
			c.fail("standby %s outlives its source", b.ID)
		}
	}
}

// notWarm describes a guest that lacks a standby although it could have one, or an instance that a standby has left
// behind. Otherwise it returns "".
func (c *checker) notWarm() string {
	s := c.w.log.state()
	for _, name := range guests(s) {
		g, b := s.Guests[name], s.Standbys[name]
		warms := func(o *migration) bool { return o.move.ID == b.ID && o.phase == streaming }
		if s.WantsStandby(g) != "" && s.NoStandby(g) == "" && !slices.ContainsFunc(c.w.host(g.Owner).migrations, warms) {
			return fmt.Sprintf("guest %s has no standby; the last one: %+v", name, g.LastStandby)
		}
	}
	for _, h := range c.w.hosts {
		for _, p := range h.procs {
			if c.w.Standby && p.status == agent.Incoming && !s.IsStandby(p.guest, p.epoch) {
				return fmt.Sprintf("%s still waits on %s", p, h.name)
			}
		}
	}
	return ""
}
