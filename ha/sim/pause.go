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
