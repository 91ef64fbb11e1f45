package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Fence devices may do nothing, may be slow, and may say that a host is on which is off.
// They never say that a host is off which is on: the agent has no means against that.

// fence switches a host off at its device, if this host still leads by then.
func (d *daemon) fence(a agent.Fence, end func()) {
	w, target := d.h.w, d.h.w.fenced(a.Host)
	d.after(20*time.Second, end) // without a quorum nothing answers
	w.log.confirm(d, func(uint64) {
		d.after(w.often(20*time.Millisecond, time.Second), func() {
			restore := false
			if d.h.raft.leads == a.Term && d.agent.StillFenced(a) && w.chance(0.7) && target.on {
				w.check.fenced(target)
				target.powerOff("fenced by " + d.h.name)
				if restore = w.chance(0.8); !restore {
					w.after(w.between(time.Second, 10*time.Second), target.powerOn)
				}
			}
			d.readPower(a.Host, a.AskedAt, restore, end)
		})
	})
}

func (d *daemon) readPower(host string, askedAt time.Duration, restore bool, end func()) {
	w, target := d.h.w, d.h.w.fenced(host)
	d.after(w.often(20*time.Millisecond, 3*time.Second), func() {
		off := !target.on && w.chance(0.9)
		slow := w.often(20*time.Millisecond, 15*time.Second)
		if w.faulty() && w.chance(0.05) {
			slow = w.between(time.Second, 15*time.Second)
			w.leadElsewhere(d.h, slow)
		}
		d.after(slow, func() {
			end()
			d.post(agent.FenceResult{Host: host, AskedAt: askedAt, Off: off, Restore: restore, Detail: "read back"})
		})
	})
}

func (d *daemon) switchOn(a agent.SwitchOn, end func()) {
	d.after(d.h.w.between(100*time.Millisecond, 3*time.Second), func() {
		end()
		if d.h.w.chance(0.8) {
			d.h.w.host(a.Host).powerOn()
			d.post(agent.SwitchedOn(a))
		}
	})
}

// confirmOff is a person who has seen that a host is off, and says so to the leader.
func confirmOff(w *World, h *host) {
	leader := w.log.leader
	on := func() bool { return slices.ContainsFunc(w.machines(h.name), func(m *host) bool { return m.on }) }
	if on() || leader == nil || leader.d == nil {
		return
	}
	d := leader.d
	d.run(func() {
		if !on() { // still, when the daemon takes it in
			d.post(agent.OffConfirmed{Host: h.name, AskedAt: d.h.clock(), Detail: "a person"})
		}
	})
}

// fenced: a host is about to be switched off. One that has held a lease for a while runs
// guests that nobody may end.
func (c *checker) fenced(h *host) {
	if c.w.now < c.lease[h.machine] && c.leased0[h.machine] < c.w.now-time.Second {
		c.fail("host %s is switched off by its fence and has a lease until %.4f s", h.name, c.lease[h.machine].Seconds())
	}
}

// saveHost lets the leader empty a host to switch it off, whether or not that is wise.
func (w *World) saveHost(h *host) {
	if l := w.log.leader; l != nil && l.d != nil && l != h {
		l.d.enter(l.d.says(replicated.Command{SaveHost: &replicated.SaveHost{Host: h.name, To: replicated.Emptying, Reason: "nobody needs it"}}), true, func(bool, replicated.Result) {})
	}
}

// powerDown switches a host off that sleeps, if this host still leads by then.
func (d *daemon) powerDown(a agent.PowerDown, end func()) {
	w, target := d.h.w, d.h.w.fenced(a.Host)
	d.after(20*time.Second, end) // without a quorum nothing answers
	w.log.confirm(d, func(uint64) {
		if _, votes := w.log.voters[a.Host]; votes || d.h.raft.leads != a.Term || d.agent.State().Hosts[a.Host].Sleep != replicated.Asleep {
			end()
			return
		}
		for _, p := range target.procs {
			if p.status == agent.Running {
				w.check.fail("host %s is switched off to save power, and runs %s", a.Host, p)
			}
		}
		w.Stats.Slept++
		target.powerOff("not needed")
		if w.chance(0.3) { // it has no fence device, and is woken over the LAN
			end()
			return
		}
		d.readPower(a.Host, a.AskedAt, false, end)
	})
}

// wakes are the hosts that can be switched on from outside.
func (w *World) wakes() map[string]bool {
	list := map[string]bool{}
	for _, h := range w.hosts {
		list[h.name] = w.Fences
	}
	return list
}
