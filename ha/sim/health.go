package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// restoreAfter is Automation.RestoreAfter in the simulator. It is short, so that guests return within a run.
const restoreAfter = 4 * time.Second

var (
	well  = plan.Health{State: plan.OK}
	worn  = unhealthy(plan.Degraded, "power-supply", "supply 2 has no input")
	dying = unhealthy(plan.Failing, "nvme", "nvme0 is read-only")
	hot   = unhealthy(plan.Failing, "temperature", "inlet above its critical limit")
	blind = plan.Health{State: plan.Unknown}
)

func unhealthy(state plan.HealthState, source, text string) plan.Health {
	return plan.Health{State: state, Findings: []plan.Finding{{Source: source, State: state, Text: text}}}
}

// healthFaults lists the hardware faults that a host's sensors detect.
var healthFaults = []fault{degrade, fail, fail, flap, lie, heat}

// measuring periodically delivers the host's health to the agent, and reports what the host lacks.
func (d *daemon) measuring() {
	if d.h.health.State == "" {
		d.h.health = well
	}
	d.post(agent.HealthObserved{Health: d.h.health})
	d.reportLacks()
	d.after(d.h.w.between(500*time.Millisecond, 1500*time.Millisecond), d.measuring)
}

// reportLacks reports which guests the host cannot take. As an arbitrary rule, a host of unknown health refuses every
// move, and a degraded host lacks something for the guests without a partner. All these reports are false.
func (d *daemon) reportLacks() {
	state := d.agent.State()
	for _, name := range guests(state) {
		g, c := state.Guests[name], replicated.ReportLack{Host: d.h.name, Guest: name}
		if d.h.health.State == plan.Unknown {
			c.From, c.Refusal = g.Owner, "no reason"
		} else if d.h.health.State == plan.Degraded && g.Group == "" {
			c.Missing = "a file"
		}
		if c.Lack != g.Lacks[c.Host] && state.Hosts[c.Host].Role == replicated.Server {
			by := replicated.Requester{Name: c.Host, Role: replicated.RoleHost}
			d.submit(replicated.Command{By: by, ReportLack: &c}, false, func(bool, replicated.Result) {})
		}
	}
}

func degrade(w *World, h *host) { w.setHealthFor(h, worn, w.between(time.Second, 20*time.Second)) }

// fail makes a host report that it is failing. In half of the cases it then loses power.
func fail(w *World, h *host) {
	t := w.between(time.Second, 20*time.Second)
	w.setHealthFor(h, dying, t)
	if w.chance(0.5) {
		w.after(t, func() {
			if !w.faultsEnded {
				powerCut(w, h)
			}
		})
	}
}

// flap makes a host's health alternate between healthy and failing.
func flap(w *World, h *host) {
	for range 6 {
		w.after(w.between(0, 15*time.Second), func() { w.setHealthFor(h, dying, w.between(0, 2*time.Second)) })
	}
}

// lie makes a host's sensors report random health states.
func lie(w *World, h *host) {
	for range 6 {
		w.after(w.between(0, 15*time.Second), func() {
			w.setHealthFor(h, pick(w, []plan.Health{well, worn, dying, hot, blind}), w.between(0, 4*time.Second))
		})
	}
}

// heat overheats all hosts at once, so that no move can protect a guest.
func heat(w *World, _ *host) {
	t := w.between(time.Second, 15*time.Second)
	for _, h := range w.hosts {
		w.setHealthFor(h, hot, t)
	}
}

func (w *World) setHealthFor(h *host, with plan.Health, t time.Duration) {
	if w.faultsEnded {
		return
	}
	h.health = with
	w.logf(h.name, "its health: %s", with)
	w.after(t, func() { h.health = well })
}

// healthBook holds, by host, the last time at which the cluster state showed it as out of service or failing.
type healthBook map[string]time.Duration

// lateEntry is the longest delay between a proposal and its commit.
const lateEntry = 11 * time.Second

// checkMove checks an automatic move. The guest may leave only a draining or failing host, and may return only to a
// host that has been healthy for long enough.
func (c *checker) checkMove(before replicated.State, cmd replicated.Command, r replicated.Result) {
	for name, h := range before.Hosts {
		if h.Service != plan.InService || h.Health.State == plan.Failing {
			c.healthBook[name] = c.w.now
		}
	}
	m := cmd.BeginMove
	if m == nil || !r.OK() || cmd.By.Role != replicated.RoleHost {
		return
	}
	from := before.Guests[m.Guest].Owner
	bad, ever := c.healthBook[from]
	switch {
	case m.Cause == plan.CauseRestore:
		c.w.Stats.Restores++
		if bad, ever := c.healthBook[m.To]; !ever || c.w.now-bad < restoreAfter*3/4 {
			c.fail("guest %s returns to host %s, which was drained or failing %v ago", m.Guest, m.To, c.w.now-bad)
		}
	case m.Cause == plan.CauseSeparate:
		c.w.Stats.Separations++
		if before.PartnerOn(from, before.Guests[m.Guest]) == "" {
			c.fail("guest %s is separated from a partner that is not on its host %s", m.Guest, from)
		}
	case !ever || c.w.now-bad > lateEntry:
		c.fail("guest %s is moved away from host %s without need: %s", m.Guest, from, m.Reason)
	case m.Cause == plan.CauseEvacuation:
		c.w.Stats.Evacuations++
	}
}
