package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// A simulated fence device may do nothing, may be slow, and may report "on" for a host that is off. For devices
// that report "off" for a host that is on, see evidence.go.

// fence powers a host off through its fence device, if this host is still the leader at that time.
func (d *daemon) fence(a agent.Fence, end func()) {
	w, target := d.h.w, d.h.w.fenced(a.Host)
	d.after(20*time.Second, end) // without a quorum the confirmation never completes
	d.h.log().confirm(d, "", func(uint64) {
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
	early := w.check.inGrace(target)
	d.after(w.often(20*time.Millisecond, 3*time.Second), func() {
		off := !target.on && w.chance(0.9)
		slow := w.often(20*time.Millisecond, 15*time.Second)
		if w.faulty() && w.chance(0.05) {
			slow = w.between(time.Second, 15*time.Second)
			w.leadElsewhere(d.h, slow)
		}
		lies := target.on && w.now < target.liesUntil
		d.after(slow, func() {
			r := agent.FenceResult{Host: host, AskedAt: askedAt, Restore: restore, Detail: "read back"}
			if !off && !lies {
				end()
				d.post(r)
				return
			}
			d.survey(host, func(f findings) {
				// The device lies only if the site has evidence against it.
				if r.Survey, r.Off = f.survey, off || f.alive || early && !f.stopped; r.Off && !off {
					w.Stats.FalseReadings++
				}
				end()
				d.post(r)
			})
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

// confirmOff simulates an operator who sees that a host is off and confirms that to the leader.
func confirmOff(w *World, h *host) {
	on := func() bool { return slices.ContainsFunc(w.machines(h.name), func(m *host) bool { return m.on }) }
	if on() {
		return
	}
	boots := h.boots
	w.confirmAtLeader(h, func(findings) bool {
		if on() || h.boots != boots { // the operator keeps the host off until the command has returned
			return false
		}
		w.voidClaims(h.name)
		return true
	})
}

// fenced checks a host that is about to be fenced. A host that has held its lease for a while must not be fenced,
// because it may run guests.
func (c *checker) fenced(h *host) {
	if c.w.now < c.lease[h.machine] && c.leasedSince[h.machine] < c.w.now-time.Second {
		c.fail("host %s is switched off by its fence and has a lease until %.4f s",
			h.name, c.lease[h.machine].Seconds())
	}
}

// saveHost makes the leader put a host to sleep, even if the planner would not.
func (w *World) saveHost(h *host) {
	if l := w.log.leader; l != nil && l.d != nil && l != h {
		save := replicated.SaveHost{Host: h.name, To: plan.Emptying, Reason: "not needed"}
		l.d.submit(l.d.asHost(replicated.Command{SaveHost: &save}), true, func(bool, replicated.Result) {})
	}
}

// powerDown powers off a sleeping host, if this host is still the leader at that time.
func (d *daemon) powerDown(a agent.PowerDown, end func()) {
	w, target := d.h.w, d.h.w.fenced(a.Host)
	d.after(20*time.Second, end) // without a quorum the confirmation never completes
	d.h.log().confirm(d, "", func(uint64) {
		if _, votes := w.log.voters[a.Host]; votes || d.h.raft.leads != a.Term ||
			d.agent.State().Hosts[a.Host].Sleep != plan.Asleep {
			end()
			return
		}
		for _, p := range target.procs {
			if p.status == agent.Running && !p.void {
				w.check.fail("host %s is switched off to save power, and runs %s", a.Host, p)
			}
		}
		w.Stats.Slept++
		target.powerOff("not needed")
		if w.chance(0.3) { // the host has no fence device and uses Wake-on-LAN
			end()
			return
		}
		d.readPower(a.Host, a.AskedAt, false, end)
	})
}

// wakes returns the set of hosts that can be powered on remotely.
func (w *World) wakes() map[string]bool {
	list := map[string]bool{}
	for _, h := range w.hosts {
		list[h.name] = w.Fences
	}
	return list
}
