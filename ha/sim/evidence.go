package sim

import (
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// This file models the surveys with which a leader checks a report that a host is off, and the false reports that they
// guard against. A false report is of one of two kinds:
//
//   - The site has evidence against it. The leader must reject it, or the usual checks find a second instance.
//   - The host is cut off from the LANs and the station bus, so the leader accepts it. The host's instances are then
//     disowned: they may run twice, but must stop soon after the station bus returns.

// lieFaults lists the faults of the seeds with Options.Lies.
var lieFaults = []fault{
	lyingFence, lyingFence, lyingFence, mistakenOperator, mistakenOperator, mistakenOperator, hiddenHost, hiddenHost,
	powerCut, daemonCrash, freeze, oneWay, cutPair, isolate, loss, election, guestCrash,
}

const (
	probeTime = 200 * time.Millisecond
	frameLife = 500 * time.Millisecond
)

// publishes reports whether the guest sends frames on the station bus that a survey can find.
func publishes(guest string) bool { return guest != "gateway" }

// findings is a survey, together with what the simulator knows about the origin of its contents.
type findings struct {
	survey  agent.Survey
	alive   bool // a host has reached the surveyed host, or has received a frame that only that host can have sent
	stopped bool // a host has reported a publisher that no longer sends
}

// survey asks every host for signs of life of the named host, like package appliance/daemon/cluster/survey.
func (d *daemon) survey(name string, done func(findings)) {
	w, guests := d.h.w, d.agent.GuestsOn(name)
	f, open, ended := findings{survey: agent.Survey{}}, 0, false
	var received, runs []string
	end := func() {
		if !ended {
			ended = true
			f.alive = f.alive || slices.ContainsFunc(received, func(g string) bool { return !slices.Contains(runs, g) })
			done(f)
		}
	}
	for _, o := range w.hosts {
		if o.name == name || o.spare && o != d.h || o.name == d.h.name && o != d.h {
			continue
		}
		open++
		w.net.call(d, o, func(there *daemon, back func(func())) {
			there.after(probeTime, func() {
				signs, own := there.signs(name, guests)
				back(func() {
					if _, repeated := f.survey[o.name]; ended || repeated {
						return
					}
					f.survey[o.name], f.alive = signs, f.alive || signs.Reached
					received, runs = append(received, own...), append(runs, signs.Runs...)
					for _, frame := range signs.Frames {
						f.stopped = f.stopped || frame.Age >= frame.Lasts
					}
					if open--; open == 0 {
						end()
					}
				})
			})
		})
	}
	d.after(d.h.timing().Lease/2, end)
}

// signs returns this host's answer to a survey, and the guests whose frames it receives from the surveyed host.
func (d *daemon) signs(name string, guests []string) (signs agent.Signs, received []string) {
	h, w := d.h, d.h.w
	for _, m := range w.machines(name) {
		if m.on && w.net.linked(h, m) && !w.chance(w.net.loss) {
			if signs.Reached = true; m.up() {
				signs.Machine = agent.Machine{Boot: m.boot(), Hardware: m.ports()}
			}
		}
	}
	signs.Frames = map[string]agent.LastFrame{}
	for _, guest := range guests {
		if slices.ContainsFunc(w.check.running(guest), func(p *proc) bool { return p.h == h }) {
			signs.Runs = append(signs.Runs, guest)
		}
		if h.role != replicated.Server || w.now < h.busDownUntil || !publishes(guest) {
			continue
		}
		last := time.Duration(0)
		for _, o := range w.hosts {
			at := o.lastFrame(guest)
			if o == h || at == 0 {
				continue
			}
			if last = max(last, at); at == w.now && o.name == name {
				received = append(received, guest)
			}
		}
		if last > 0 {
			signs.Frames[guest] = agent.LastFrame{Age: w.now - last, Lasts: frameLife, Periodic: true}
		}
	}
	return signs, received
}

// lastFrame returns when the guest last sent a frame to the station bus from this host, or 0.
func (h *host) lastFrame(guest string) time.Duration {
	runs := slices.ContainsFunc(h.procs, func(p *proc) bool { return p.guest == guest && p.status == agent.Running })
	if runs && h.w.now >= h.unpluggedUntil {
		return h.w.now
	}
	return h.sent[guest]
}

// stopsSending records that p is about to stop, or to lose the station bus.
func (p *proc) stopsSending() {
	if h := p.h; p.status == agent.Running && h.w.now >= h.unpluggedUntil {
		if h.sent == nil {
			h.sent = map[string]time.Duration{}
		}
		h.sent[p.guest] = h.w.now
	}
}

// inGrace reports whether the host is still allowed to run guests that need a lease.
func (c *checker) inGrace(h *host) bool {
	return c.w.now < c.lease[h.machine]+h.trueTime(c.terms[h.machine].Grace())
}

// withGuests returns h, unless only another host has a guest that keeps running without a lease.
func (w *World) withGuests(h *host) *host {
	for _, o := range append([]*host{h}, w.hosts...) {
		if slices.ContainsFunc(o.procs, func(p *proc) bool { return p.exempt }) {
			return o
		}
	}
	return h
}

// lyingFence makes a server's fence device read "off" for a while. The leader reads it because the host is cut off, or
// after an election.
func lyingFence(w *World, h *host) {
	h = w.withGuests(h)
	h.liesUntil = w.now + w.between(8*time.Second, 15*time.Second)
	w.logf(h.name, "its fence device begins to read off")
	w.separate(h)
}

// separate keeps leases from the host in a random way, or elects another leader.
func (w *World) separate(h *host) {
	t := w.between(4*time.Second, 14*time.Second)
	if w.chance(0.6) { // no host listens, so the other rules must hold alone
		for _, o := range w.hosts {
			o.busDownUntil = max(o.busDownUntil, w.now+t)
		}
	}
	switch w.rng.IntN(5) {
	case 0:
		election(w, pick(w, w.hosts))
	case 1, 2: // the host answers and votes, but requests no lease
		h.mutedUntil = w.now + t
		w.logf(h.name, "its lease requests are dropped for %v", t.Round(time.Millisecond))
	default:
		cutOffFor(w, h, t)
	}
}

// mistakenOperator confirms again and again that a running host is off. The confirmation is delivered only if the site
// has evidence against it.
func mistakenOperator(w *World, h *host) {
	h = w.withGuests(h)
	w.separate(h)
	for i := range 12 {
		w.after(time.Duration(i+1)*time.Second, func() {
			early := w.check.inGrace(h)
			w.confirmAtLeader(h, func(f findings) bool {
				refutable := w.faulty() && h.on && (f.alive || early)
				if refutable {
					w.Stats.FalseConfirmations++
				}
				return refutable
			})
		})
	}
}

// confirmAtLeader passes an operator's confirmation that h is off to the leader. After the survey, deliver decides
// whether the confirmation reaches the agent.
func (w *World) confirmAtLeader(h *host, deliver func(findings) bool) {
	leader := w.log.leader
	if leader == nil || !leader.up() || leader.name == h.name {
		return
	}
	d, askedAt := leader.d, leader.clock()
	d.survey(h.name, func(f findings) {
		if deliver(f) {
			d.post(agent.OffConfirmed{Host: h.name, AskedAt: askedAt, Detail: "operator", Survey: f.survey})
		}
	})
}

// hiddenHost cuts a server off from the LANs and the station bus, and an operator confirms that it is off. The station
// bus returns long before the LANs.
func hiddenHost(w *World, h *host) {
	h = w.withGuests(h)
	if w.Disks || len(h.procs) == 0 || w.now < h.unpluggedUntil { // two instances would both write
		return
	}
	for _, p := range h.procs {
		p.stopsSending()
	}
	t := w.between(12*time.Second, 15*time.Second)
	h.unpluggedUntil, h.busDownUntil = w.now+t, max(h.busDownUntil, w.now+t)
	w.logf(h.name, "loses the station bus for %v", t.Round(time.Millisecond))
	cutOffFor(w, h, t+w.between(5*time.Second, 20*time.Second))
	for _, wait := range []time.Duration{7 * time.Second, 9 * time.Second, 11 * time.Second} {
		w.after(wait, func() {
			term := w.log.term
			w.confirmAtLeader(h, func(findings) bool {
				deliver := w.faulty() && w.log.term == term && w.log.ready && w.now < h.unpluggedUntil
				for _, m := range w.log.state().Moves {
					deliver = deliver && m.From != h.name && m.To != h.name
				}
				if deliver {
					h.wronglyConfirmedIn = term
				}
				return deliver
			})
		})
	}
}

// disown excuses the instances that a confirmation of hiddenHost is about to declare stopped.
func (w *World) disown(before, after replicated.State, c replicated.Command) {
	if c.HostGone == nil || c.HostGone.Proof != replicated.ConfirmedOff {
		return
	}
	h := w.host(c.HostGone.Host)
	if c.Term == 0 || c.Term != h.wronglyConfirmedIn {
		return
	}
	for _, guest := range siteGuests {
		epoch := before.Guests[guest].MayRun[h.name]
		if after.Guests[guest].MayRun[h.name] == epoch {
			continue
		}
		if h.disowned == nil {
			h.disowned = map[string]uint64{}
		}
		h.disowned[guest] = epoch
		if c, ok := h.claims[guest]; ok {
			h.claims[guest] = storedClaim{c.Claim, true}
		}
		for _, p := range h.procs {
			if p.guest == guest {
				p.void = true
				w.Stats.Disowned++
			}
		}
	}
}

// disowned reports whether the cluster has given p up because of a confirmation that no host could refute.
func (p *proc) disowned() bool { return p.epoch <= p.h.disowned[p.guest] }

// rivals returns the other instances of p's guest whose frames alternate with the frames of p.
func (p *proc) rivals() []*proc {
	w := p.h.w
	if p.status != agent.Running || !publishes(p.guest) || w.now < p.h.busDownUntil {
		return nil
	}
	return slices.DeleteFunc(w.check.running(p.guest), func(o *proc) bool { return o == p || w.now < o.h.busDownUntil })
}

// sendPlacements models stationbus.Arbiter.
func (d *daemon) sendPlacements() {
	for _, p := range d.h.procs {
		for _, o := range p.rivals() {
			if to := o.h.d; to != nil {
				placement := agent.PlacementReceived{Placement: d.agent.Placement(p.guest)}
				to.after(d.h.w.often(time.Millisecond, 20*time.Second), func() { to.post(placement) })
			}
		}
	}
}

// endsSplitBrain checks that a disowned instance stops once its frames alternate with the frames of its successor.
func (c *checker) endsSplitBrain(h *host) {
	for _, p := range h.procs {
		works := func(o *proc) bool { return o.h.up() && !o.disowned() }
		switch {
		case !p.disowned() || !h.up() || !slices.ContainsFunc(p.rivals(), works):
			p.twiceSince = 0
		case p.twiceSince == 0:
			p.twiceSince = c.w.now
		case c.w.now-p.twiceSince > 5*time.Second:
			c.fail("%s on %s keeps running although a newer instance sends on the station bus", p, h.name)
		}
	}
}
