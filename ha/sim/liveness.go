package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

const (
	// restartWhenSilent is how long a simulated guest may give no sign of life before its host restarts it.
	restartWhenSilent = time.Second
	// bootTime is how long a guest is silent after a cold start.
	bootTime = 2 * time.Second
	// maxGuestFailures limits the guest hangs and panics in a run. Otherwise the agent's growing delay between restarts
	// could last beyond the end of the run.
	maxGuestFailures = 3
)

// guestFails makes a running guest hang or panic. Its process stays alive.
func guestFails(w *World, h *host) {
	if len(h.procs) == 0 || w.guestFailures >= maxGuestFailures {
		return
	}
	p := pick(w, h.procs)
	if p.status != agent.Running {
		return
	}
	w.guestFailures++
	p.hung = true
	if w.chance(0.5) {
		p.status = agent.Panicked
	}
	w.logf(h.name, "%s hangs; its status is %s", p, p.status)
}

// reportSilences notifies the agent of each instance that is silent for any reason, including a move and a
// boot. The agent must pick out those that have hung.
func (d *daemon) reportSilences() {
	now := d.h.w.now
	for _, p := range d.h.procs {
		booting := !p.arrived && now-p.born < bootTime
		if p.status == agent.Running && !p.hung && !booting {
			p.lastSign = now
			continue
		}
		d.post(agent.SilenceObserved{
			Guest:        p.guest,
			Epoch:        p.epoch,
			At:           d.h.clock(),
			Quiet:        now - max(p.lastSign, p.born),
			RestartAfter: restartWhenSilent,
			Booting:      booting,
		})
	}
}

// killsFailed checks a daemon's decision to kill an instance because of a fault.
func (c *checker) killsFailed(d *daemon, a agent.KillGuest) {
	p := d.h.find(a.Guest, a.Epoch)
	if p == nil || p.doomed {
		return
	}
	p.doomed = true
	state := d.agent.State()
	_, moving := state.Moves[p.guest]
	switch {
	case a.Fault == replicated.FaultPanic && p.status == agent.Panicked:
		c.w.Stats.PanicRestarts++
	case moving:
		c.fail("%s is killed on %s for its silence while it is being moved", p, p.h.name)
	case p.hung:
		c.w.Stats.HangRestarts++
	case p.status != agent.Running && p.hungUntil > 0 && p.reported == agent.Unclear:
		// The instance is halted, and the daemon could not resume it because its monitor did not answer.
	default:
		c.fail("%s is killed on %s for the fault %q, although it works", p, p.h.name, a.Fault)
	}
}
