package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// restoreAfter is short, so that a run shows guests that return.
const restoreAfter = 4 * time.Second

var (
	well  = plan.Health{State: plan.OK}
	worn  = ill(plan.Degraded, "power-supply", "supply 2 has no input")
	dying = ill(plan.Failing, "nvme", "nvme0 is read-only")
	hot   = ill(plan.Failing, "temperature", "inlet above its critical limit")
	blind = plan.Health{State: plan.Unknown}
)

func ill(state plan.HealthState, source, text string) plan.Health {
	return plan.Health{State: state, Findings: []plan.Finding{{Source: source, State: state, Text: text}}}
}

// ills are faults of hardware that its host can tell.
var ills = []fault{degrade, fail, fail, flap, lie, heat}

// measuring: the daemon looks at its host's sensors now and then.
func (d *daemon) measuring() {
	if d.h.health.State == "" {
		d.h.health = well
	}
	d.post(agent.HealthObserved{Health: d.h.health})
	d.post(agent.MovesChecked{Refused: d.refused()})
	d.after(d.h.w.between(500*time.Millisecond, 1500*time.Millisecond), d.measuring)
}

// refused: hosts that do not know how they are refuse every guest, whether or not that is so.
func (d *daemon) refused() map[plan.Route]string {
	list := map[plan.Route]string{}
	for name, g := range d.agent.State().Guests {
		for _, h := range d.h.w.hosts {
			if h.health.State == plan.Unknown {
				list[plan.Route{Guest: name, From: g.Owner, To: h.name}] = "no reason"
			}
		}
	}
	return list
}

func degrade(w *World, h *host) { w.sicken(h, worn, w.between(time.Second, 20*time.Second)) }

// fail: the host tells that it fails, and does so, or was wrong.
func fail(w *World, h *host) {
	t := w.between(time.Second, 20*time.Second)
	w.sicken(h, dying, t)
	if w.chance(0.5) {
		w.after(t, func() {
			if !w.calm {
				powerCut(w, h)
			}
		})
	}
}

// flap: well and failing by turns.
func flap(w *World, h *host) {
	for range 6 {
		w.after(w.between(0, 15*time.Second), func() { w.sicken(h, dying, w.between(0, 2*time.Second)) })
	}
}

// lie: the sensors say anything.
func lie(w *World, h *host) {
	for range 6 {
		w.after(w.between(0, 15*time.Second), func() {
			w.sicken(h, pick(w, []plan.Health{well, worn, dying, hot, blind}), w.between(0, 4*time.Second))
		})
	}
}

// heat of the whole site: no move saves a guest from it.
func heat(w *World, _ *host) {
	t := w.between(time.Second, 15*time.Second)
	for _, h := range w.hosts {
		w.sicken(h, hot, t)
	}
}

func (w *World) sicken(h *host, with plan.Health, t time.Duration) {
	if w.calm {
		return
	}
	h.health = with
	w.say(h.name, "its health: %s", with)
	w.after(t, func() { h.health = well })
}

// healthBook holds, by host, when the log last knew a reason to keep guests away from it.
type healthBook map[string]time.Duration

// lateEntry is how long a proposal may be held up on its way into the log.
const lateEntry = 11 * time.Second

// judgeMove: a guest that nobody ordered to move leaves only a host that is drained or
// failing, and returns only to one that has been well for long enough.
func (c *checker) judgeMove(before replicated.State, cmd replicated.Command, r replicated.Result) {
	for name, h := range before.Hosts {
		if h.Service != replicated.InService || h.Health.State == plan.Failing {
			c.healthBook[name] = c.w.now
		}
	}
	m := cmd.BeginMove
	if m != nil && r.OK() && m.BesidePartner {
		c.share[[2]string{m.Guest, m.To}] = true
		if owner := before.Hosts[before.Guests[m.Guest].Owner]; owner.Health.State != plan.Failing {
			c.fail("guest %s may go to its partner's host, although its own is %s", m.Guest, owner.Health)
		}
	}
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
	case !ever || c.w.now-bad > lateEntry:
		c.fail("guest %s is moved away from host %s without need: %s", m.Guest, from, m.Reason)
	case m.Cause == plan.CauseEvacuation:
		c.w.Stats.Evacuations++
	}
}
