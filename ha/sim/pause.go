package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// pauseAWhile simulates an operator who pauses a guest and unpauses it later.
func (w *World) pauseAWhile(by replicated.Requester, g replicated.Guest) {
	w.submit(pauseCommand(by, g, true))
	w.after(w.often(time.Second, 20*time.Second), func() { w.submit(pauseCommand(by, g, false)) })
}

func pauseCommand(by replicated.Requester, g replicated.Guest, on bool) replicated.Command {
	return replicated.Command{By: by, SetPause: &replicated.SetPause{Guest: g.Name, Instance: g.Instance, On: on}}
}

// pauseGuest simulates QMP `stop`, unless the action's deadline has passed.
func (d *daemon) pauseGuest(a agent.PauseGuest, end func()) {
	w := d.h.w
	d.after(w.often(10*time.Millisecond, 2*time.Second), func() {
		if p := d.h.find(a.Guest, a.Epoch); p != nil && d.h.clock() <= a.NotAfter {
			w.Stats.Pauses++
			w.check.paused(p)
			p.pause()
		}
		end()
		d.observe(func() {})
	})
}

// paused checks that a daemon halts an instance only if an operator has requested the pause.
func (c *checker) paused(p *proc) {
	if !c.pauses[instanceID{p.guest, p.epoch}] {
		c.fail("%s is paused on %s without a request", p, p.h.name)
	}
}

// changesWhileIsolated cuts a host off. Meanwhile an operator changes the failover policy of one of its guests, or
// pauses that guest.
func changesWhileIsolated(w *World, h *host) {
	if len(h.procs) == 0 {
		return
	}
	guest, t := pick(w, h.procs).guest, w.between(6*time.Second, 15*time.Second)
	cutOffFor(w, h, t)
	w.after(w.between(0, t), func() {
		state := w.log.state()
		switch g, known := state.Guests[guest]; {
		case !known || !w.faulty():
		case w.chance(0.3):
			w.pauseAWhile(engineer, g)
		default:
			w.submit(replicated.Command{By: engineer, SetConfig: w.changeIsolation(g, state)})
		}
	})
}

// unmarked checks that a daemon does not make a guest depend on a lease that its host has lost. It would have to kill
// the guest, although no other host may start it yet.
func (c *checker) unmarked(d *daemon, a agent.MarkIsolation) {
	g := d.agent.State().Guests[a.Guest]
	if !a.Run && g.OutlivesWaiting() && c.w.now > c.lease[d.h.machine]+rounding {
		c.fail("%s makes %s guest %s depend on a lease, but has none", d.h.name, g.Policy, a.Guest)
	}
}
