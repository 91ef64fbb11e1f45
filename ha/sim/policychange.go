package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// changesWhileIsolated cuts a host off. Meanwhile an operator changes the failover policy of one of its guests.
func changesWhileIsolated(w *World, h *host) {
	if len(h.procs) == 0 {
		return
	}
	guest, t := pick(w, h.procs).guest, w.between(6*time.Second, 15*time.Second)
	cutOffFor(w, h, t)
	w.after(w.between(0, t), func() {
		state := w.log.state()
		if g, known := state.Guests[guest]; known && w.faulty() {
			w.submit(replicated.Command{By: engineer, SetConfig: w.changeIsolation(g, state)})
		}
	})
}

// exemptionEnds checks that a daemon does not make a guest depend on a lease that its host has lost. It would have to
// kill the guest, although no other host may start it yet.
func (c *checker) exemptionEnds(d *daemon, a agent.SetIsolation) {
	g := d.agent.State().Guests[a.Guest]
	if !a.Run && g.OutlivesWaiting() && c.w.now > c.lease[d.h.machine]+rounding {
		c.fail("%s makes %s guest %s depend on a lease, but has none", d.h.name, g.Policy, a.Guest)
	}
}
