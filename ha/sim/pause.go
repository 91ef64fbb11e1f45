package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// pauseAWhile is an operator who pauses a guest, and lets it run on later.
func (w *World) pauseAWhile(by replicated.Requester, g replicated.Guest) {
	w.order(pauseOrder(by, g, true))
	w.after(w.often(time.Second, 20*time.Second), func() { w.order(pauseOrder(by, g, false)) })
}

func pauseOrder(by replicated.Requester, g replicated.Guest, on bool) replicated.Command {
	return replicated.Command{By: by, SetPause: &replicated.SetPause{Guest: g.Name, Instance: g.Instance, On: on}}
}

// pauseGuest is `stop`, if its time is not over.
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

// paused: a daemon halts only a copy that a person has ordered to pause.
func (c *checker) paused(p *proc) {
	if !c.pauses[copyID{p.guest, p.epoch}] {
		c.fail("%s is paused on %s without an order", p, p.h.name)
	}
}
