package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// This file simulates changes of the timing. The hardware follows Options.Timing, and every configuration allows at
// least that much clock drift and reset time. Faults can delay when a host learns of a change.

// longestTiming returns the largest value that each field of the timing can have in this run.
func (w *World) longestTiming() agent.Timing {
	t := w.Timing
	if w.TimingChanges {
		t.Lease += 5 * time.Second
		t.LeaderLease += time.Second
		t.DriftPPM = replicated.MaxClockDriftPPM
		t.WatchdogTimeout += 5 * time.Second
		t.ResetTime += time.Second
		t.PetInterval = 3 * t.PetInterval / 2
	}
	return t
}

// anyTiming returns a timing in which each field has its smallest or its largest value.
func (w *World) anyTiming() agent.Timing {
	t, long := w.Timing, w.longestTiming()
	if w.chance(0.2) {
		return t
	}
	for _, f := range [][2]*time.Duration{
		{&t.Lease, &long.Lease},
		{&t.LeaderLease, &long.LeaderLease},
		{&t.WatchdogTimeout, &long.WatchdogTimeout},
		{&t.ResetTime, &long.ResetTime},
		{&t.PetInterval, &long.PetInterval},
	} {
		if w.chance(0.5) {
			*f[0] = *f[1]
		}
	}
	if w.chance(0.2) {
		t.DriftPPM = long.DriftPPM
	}
	return t
}

// timingBound returns the timing that determines how long the leader should now wait for an unreachable host.
func (w *World) timingBound() agent.Timing { return w.Timing.With(w.log.state().Config.TimingBound) }

// changeTiming requests another lease timing, and schedules the next change. That may come before or after this one has
// taken full effect.
func (w *World) changeTiming() {
	if w.faultsEnded {
		return
	}
	w.setTiming(w.anyTiming())
	w.after(w.between(0, pick(w, []time.Duration{3 * time.Second, 30 * time.Second, 60 * time.Second})), w.changeTiming)
}

// setTiming requests a timing through any host.
func (w *World) setTiming(t agent.Timing) {
	by := replicated.Requester{Name: "engineer", Role: "ENGINEER"}
	w.submit(replicated.Command{By: by, SetConfig: w.settings(w.log.state().Config.Revision, t)})
}

// followConfig takes over the timing of an applied state. A restarted daemon replays older states, and saving
// sometimes fails, so a daemon may begin with an older or a newer timing than its first state has.
func (d *daemon) followConfig(c replicated.Config) {
	t := d.timing.With(c.Timing)
	if c.Revision == 0 || t == d.timing {
		return
	}
	d.timing = t
	if !d.h.w.faulty() || d.h.w.chance(0.7) {
		d.h.saved = t
	}
}

// setWatchdogTimeout asks the hardware for a timeout and returns the timeout that it runs with.
func (h *host) setWatchdogTimeout(timeout time.Duration) time.Duration {
	switch {
	case h.dog.armed && h.w.Break == KeepsTimeout:
		return timeout
	case !h.dog.armed || !h.dog.stubborn:
		h.dog.timeout = timeout
	}
	return h.dog.timeout
}

// watchdogTooSlow reports whether the watchdog keeps a timeout that no lease would allow.
func (d *daemon) watchdogTooSlow() bool {
	return d.keptTimeout > max(d.allowed, d.timing.WatchdogTimeout)
}

// stubbornWatchdog makes a host's watchdog keep its timeout for a while.
func stubbornWatchdog(w *World, h *host) {
	if h.on && !h.dog.stubborn {
		h.dog.stubborn = true
		w.logf(h.name, "its watchdog keeps the timeout %v", h.dog.timeout)
		w.after(w.between(5*time.Second, 60*time.Second), func() { h.dog.stubborn = false })
	}
}

// bootWithOldTiming reboots a host with a saved configuration that is out of date. Its watchdog is armed with that
// timeout before the first lease, and may keep it.
func bootWithOldTiming(w *World, h *host) {
	h.powerOff("power cut")
	h.saved = w.longestTiming()
	w.after(w.between(time.Second, 3*time.Second), func() {
		if h.powerOn(); w.faulty() && w.chance(0.5) {
			stubbornWatchdog(w, h)
		}
	})
}

// configured checks an applied Raft entry that may have changed the timing.
func (c *checker) configured(before, after replicated.Config) {
	switch {
	case before.Timing != after.Timing && before.Revision > 0:
		c.w.Stats.TimingChanges++
		c.w.maybeInjectFault(5, c.w.hosts...)
	case before.TimingBound != after.TimingBound && before.Revision > 0:
		c.w.Stats.TimingsSettled++
	default:
		return
	}
	for _, h := range c.w.hosts {
		c.covered(h, after)
	}
}

// covered checks that a leader elected at this moment would not fail a host's guests over before all of that host's
// leases have ended.
func (c *checker) covered(h *host, config replicated.Config) {
	b := c.w.Timing.With(config.TimingBound)
	waits := c.longest(b.Lease + b.LeaderLease + b.WatchdogTimeout + b.ResetTime)
	if dead := c.dead[h.machine]; dead > c.w.now+waits+rounding {
		c.fail("the failover delay of the leases of %s lasts until %.4f s, and a new leader would wait %v",
			h.name, dead.Seconds(), waits)
	}
}
