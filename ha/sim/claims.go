package sim

import (
	"maps"
	"slices"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// storedClaim is a host's permission to start a guest without a quorum, as stored on the host's disk.
type storedClaim struct {
	agent.Claim
	// void is true if an operator has confirmed that the host is off, which invalidates the host's permission to start
	// the guest. A real operator must then keep the host off until it can reach a quorum, but the simulated operator
	// does not. Only the host's search for another instance (agent.Probe) then keeps the guest from running twice.
	void bool
}

func (h *host) loadClaims() (list []agent.Claim) {
	for _, name := range slices.Sorted(maps.Keys(h.claims)) {
		list = append(list, h.claims[name].Claim)
	}
	return list
}

// storeClaim simulates writing or deleting a host's permission to start a guest without a quorum. A failed write may or
// may not have reached the disk.
func (d *daemon) storeClaim(a agent.StoreClaim, end func()) {
	h, w := d.h, d.h.w
	d.after(w.often(10*time.Millisecond, 2*time.Second), func() {
		done := agent.ClaimStored{Guest: a.Claim.Guest}
		if w.now < h.readOnly || w.faulty() && w.chance(0.03) {
			done.Err = "I/O error"
		}
		if done.Err == "" || w.now >= h.readOnly && w.chance(0.5) {
			void := a.Claim.Contested && h.claims[a.Claim.Guest].void // no quorum has confirmed a contested claim
			void = void || a.Claim.Epoch <= h.disowned[a.Claim.Guest]
			delete(h.claims, a.Claim.Guest)
			if a.Claim.Epoch != 0 {
				h.claims[a.Claim.Guest] = storedClaim{a.Claim, void}
			}
			if p := h.find(a.Claim.Guest, a.Claim.Epoch); p != nil && !a.Claim.Contested && !p.disowned() {
				p.void = false
			}
		}
		end()
		d.post(done)
	})
}

// listenTime is how long a daemon listens on the station bus for another instance of a guest, measured on the
// simulator's global clock.
const listenTime = 2 * time.Second

// restartSilence is the simulated value of agent.Probed.BootTime.
const restartSilence = 8 * time.Second

// probe looks for another instance of a guest. It listens on the station bus and asks the other hosts.
func (d *daemon) probe(a agent.Probe, end func()) {
	h, w := d.h, d.h.w
	result, began := agent.Probed{Guest: a.Claim.Guest, Hardware: h.ports()}, w.now
	result.BootTime = restartSilence
	for _, o := range w.hosts {
		if o.name != h.name && !o.spare {
			w.net.call(d, o, func(there *daemon, back func(func())) {
				if why := there.agent.Objection(a.Claim); why != "" {
					back(func() { result.Rival = why })
				}
			})
		}
	}
	var listen func()
	listen = func() {
		elsewhere := func(p *proc) bool { return p.h != h }
		switch {
		case began < h.busDownUntil:
			result.Err = "the station bus is down"
		case slices.ContainsFunc(w.check.running(a.Claim.Guest), elsewhere):
			result.Sighted = true
		case began < h.forgedUntil:
			result.Sighted = true
		case result.Rival == "" && w.now < began+listenTime:
			d.after(200*time.Millisecond, listen)
			return
		}
		if result.Rival != "" || result.Sighted {
			w.Stats.Rivals++
			d.rivals[a.Claim.Guest] = true
		}
		result.At = h.clock()
		end()
		d.post(result)
	}
	listen()
}

// startAlone simulates starting a guest on a host that has no quorum but has stored permission for such a start.
func (d *daemon) startAlone(a agent.StartAlone, end func()) {
	h, w, c := d.h, d.h.w, a.Claim
	answer := func(err string) {
		d.post(agent.GuestStarted{Guest: c.Guest, Epoch: c.Epoch, Err: err})
		d.observe(func() {})
		end()
	}
	delete(w.check.idle, [2]string{h.machine, c.Guest})
	switch {
	case h.anyOf(c.Guest):
		answer("another process exists here")
	case h.clock() > a.NotAfter:
		answer("the probe is too old")
	case h.openImage(c.Guest, c.Disks) != nil:
		answer("the image is refused")
	case w.faulty() && w.chance(0.05):
		answer("QEMU does not start")
	default:
		boot, void := h.boots, h.claims[c.Guest].void
		w.after(w.often(20*time.Millisecond, longestFork), func() { // see daemon.start
			if h.d != nil && h.d != d || h.d == nil && w.chance(0.5) || h.boots != boot || !h.on {
				return
			}
			w.pids++
			p := &proc{h: h, guest: c.Guest, epoch: c.Epoch, status: agent.Incoming, born: w.now}
			void = void || h.claims[c.Guest].void || p.disowned()
			p.loaded, p.exempt, p.alone, p.void, p.pid = true, true, true, void, w.pids
			h.procs = append(h.procs, p)
			w.check.createdAlone(p, c)
			w.Stats.Starts++
			p.run()
			d.after(w.often(50*time.Millisecond, 2*time.Second), func() { answer("") })
		})
	}
}

// voidClaims invalidates the named host's stored permissions to start guests without a quorum, because an operator has
// confirmed that the host is off.
func (w *World) voidClaims(name string) {
	for _, h := range w.hosts {
		for guest, c := range h.claims {
			if h.name == name {
				h.claims[guest] = storedClaim{c.Claim, true}
			}
		}
	}
}

// adopted ends the exemption of an instance from a void claim once the cluster has accepted that instance.
func (w *World) adopted(c replicated.Command) {
	if a := c.AdoptInstance; a != nil {
		if p := w.host(c.By.Name).find(a.Guest, a.Instance); p != nil && !p.disowned() {
			p.void = false
		}
	}
}

// blackout cuts the power of all hosts. Host h boots again first, and the other hosts much later.
func blackout(w *World, h *host) {
	for _, o := range w.hosts {
		o.powerOff("blackout")
		if o == h {
			w.after(w.between(time.Second, 3*time.Second), o.powerOn)
		} else {
			w.after(w.between(3*time.Second, 25*time.Second), o.powerOn)
		}
	}
}

// returnsIsolated cuts a host's power. The host boots again without its LANs, sometimes after an operator has confirmed
// that it is off.
func returnsIsolated(w *World, h *host) {
	h.powerOff("power cut")
	off := w.between(time.Second, 12*time.Second)
	cutOffFor(w, h, off+w.between(5*time.Second, 15*time.Second))
	if w.chance(0.5) {
		w.after(w.between(off/2, off), func() { confirmOff(w, h) })
	}
	w.after(off, h.powerOn)
}

// crashesIsolated cuts a host off, and crashes one of its guests at about the end of the lease.
func crashesIsolated(w *World, h *host) {
	cutOffFor(w, h, w.between(8*time.Second, 15*time.Second))
	w.after(w.between(0, 7*time.Second), func() {
		if w.faulty() {
			guestCrash(w, h)
		}
	})
}

// busDown keeps a host from listening on the station bus for a while. Its guests' frames are not affected.
func busDown(w *World, h *host) {
	h.busDownUntil = max(h.busDownUntil, w.now+w.between(time.Second, 20*time.Second))
}

// forgeFrames sends frames from the addresses of all guests to a host: a single frame, or frames for a while.
func forgeFrames(w *World, h *host) {
	h.forgedUntil = max(h.forgedUntil, w.now+pick(w, []time.Duration{0, w.between(time.Second, 10*time.Second)}))
}

// readOnlyDisk injects a disk fault: for a while, the host cannot change its stored permissions to start guests without
// a quorum.
func readOnlyDisk(w *World, h *host) {
	h.readOnly = max(h.readOnly, w.now+w.between(time.Second, 20*time.Second))
}

// claimBook holds the timers with which the checker verifies that hosts start guests without a quorum in time. Its maps
// are keyed by machine and guest, and hold times on the simulator's global clock.
type claimBook struct {
	idle map[[2]string]time.Duration // since when a host could have started the guest without a quorum
	// since when a host could have stored its permission to start the guest without a quorum
	unclaimed map[[2]string]time.Duration
	// since when a host could have noticed that the guest also runs on another host
	twice map[[2]string]time.Duration
}

func newClaimBook() claimBook {
	return claimBook{map[[2]string]time.Duration{}, map[[2]string]time.Duration{}, map[[2]string]time.Duration{}}
}

// createdAlone checks that a host was allowed to start a guest without a quorum. The same machine must have stored the
// permission for that start, and the cluster state must still grant the permission. If an operator's confirm-off
// command has invalidated the permission, the host must not use it while the guest has long been running elsewhere.
func (c *checker) createdAlone(p *proc, claim agent.Claim) {
	rebooted := claim.Boot != p.h.boot()
	if rebooted {
		c.w.Stats.BootedAlone++
	} else {
		c.w.Stats.RestartedAlone++
	}
	if !slices.Contains(claim.Hardware, p.h.machine) {
		c.fail("%s is started on %s from a claim of another machine", p, p.h.machine)
	}
	policy := c.w.log.state().Guests[p.guest].Policy
	if !p.void && policy != plan.Pinned && (rebooted || policy != plan.Fenced) {
		c.fail("%s is started on %s without a quorum, but its policy is %s", p, p.h.name, policy)
	}
	for _, o := range c.running(p.guest) {
		if o.disowned() && !p.void && !rebooted {
			continue // the owner restarts its crashed guest; endsSplitBrain checks that the other instance stops
		}
		if (rebooted || !p.disowned()) && c.w.now-o.resumed > c.longest(c.w.longestTiming().Lease)+longestFork+rounding {
			c.fail("%s is started on %s, which could have received frames from %s on %s", p, p.h.name, o, o.h.name)
		}
	}
}

// claimHolds checks that the cluster state still grants every stored permission with which a host could start a guest
// without a quorum after a reboot. An outdated permission could make the guest run twice, so it is an error even if
// this simulation never reboots the host.
func (c *checker) claimHolds(h *host, claim storedClaim) {
	usable := claim.Policy == plan.Pinned || h.on && claim.Boot == h.boot()
	if claim.void || !usable || !slices.Contains(claim.Hardware, h.machine) {
		return
	}
	g := c.w.log.state().Guests[claim.Guest]
	if g.MayRun[h.name] < claim.Epoch || claim.Policy.Exceeds(g.Policy) {
		c.fail("%s holds a %s claim to %s/%d, but the guest is %s and may run on %v",
			h.machine, claim.Policy, claim.Guest, claim.Epoch, g.Policy, g.MayRun)
	}
	for _, o := range c.running(claim.Guest) {
		if o.h != h && !o.void {
			c.fail("%s holds a claim to %s, which runs on %s", h.machine, claim.Guest, o.h.machine)
		}
	}
}

// claims checks the claims of a host, and that a working daemon does in time what keeps a guest running, and only once:
//
//   - it stores a claim to each fenced or pinned guest that it runs;
//   - without a lease, it starts a guest that it has a claim to;
//   - it kills an instance from a void claim if the guest runs elsewhere too.
func (c *checker) claims(h *host) {
	state, t := c.w.log.state(), c.w.longestTiming()
	works := h.up() && c.w.now > h.edge+t.Lease && h.d.slow == 0 &&
		c.w.now > max(h.d.holds, h.busDownUntil, h.forgedUntil, h.readOnly)
	leased := c.w.now < c.lease[h.machine]
	const slack = 8 * time.Second // allows for the slowest simulated jobs, process scans and disk writes, and one retry
	for _, name := range siteGuests {
		within := func(book map[[2]string]time.Duration, due bool, limit time.Duration, what string) {
			k := [2]string{h.machine, name}
			switch since, open := book[k]; {
			case !due || !works:
				delete(book, k)
			case !open:
				book[k] = c.w.now
			case c.w.now-since > limit:
				c.fail("%s has not %s guest %s for %v", h.machine, what, name, limit)
			}
		}
		g := state.Guests[name]
		claim, has := h.claims[name]
		if has {
			c.claimHolds(h, claim)
		}
		_, moving := state.Moves[name]
		owed := g.Owner == h.name && g.WantRunning && !moving &&
			g.Rights().Exceeds(plan.Auto)
		current := leased && h.raft.applied == len(c.w.log.entries)
		within(c.unclaimed, owed && current && !has && h.find(name, g.Instance) != nil, slack, "stored a claim to")

		usable := has && !claim.void && slices.Contains(claim.Hardware, h.machine) &&
			(claim.Policy == plan.Pinned || claim.Boot == h.boot())
		startTime := c.longest(t.Lease+t.Grace()+t.RetryMax) + listenTime + slack
		if claim.Contested {
			startTime += c.longest(restartSilence) + listenTime
		}
		within(c.idle, owed && usable && !leased && !h.anyOf(name) && len(c.running(name)) == 0, startTime, "started")

		second := slices.ContainsFunc(h.procs, func(p *proc) bool {
			return p.guest == name && p.void && !p.stuck && !p.disowned() // see endsSplitBrain
		})
		within(c.twice, second && len(c.running(name)) > 1, slack, "killed its second instance of")
	}
}
