package sim

import (
	"time"

	"bumpless/ha/replicated"
)

// drillRunner is a daemon's state as the runner of a drill. It models appliance/daemon/evidence/drill/runner.
type drillRunner struct {
	number uint64        // number of the drill that this daemon runs, or 0
	held   time.Duration // when the last successful renewal was requested, on the host's clock
}

// longestDrill is the longest duration of a drill whose runner has no faults.
const longestDrill = 15 * time.Second

// runsDrill reports whether this daemon currently holds the site-wide lock for a drill, and so may carry the drill out.
func (d *daemon) runsDrill() bool {
	return d.drill.number > 0 && d.h.clock() < d.drill.held+replicated.DrillHold
}

// beginDrill starts a drill as an operator would. The host's cluster state may be outdated.
func (d *daemon) beginDrill() {
	known := d.h.log().states[d.h.raft.applied].Drill
	if d.drill.number > 0 {
		return
	}
	d.drill = drillRunner{number: known.Number + 1, held: -replicated.DrillHold}
	d.renewDrill(d.drill.number)
	d.after(d.h.w.between(time.Second, longestDrill), func() { d.endDrill(known.Number + 1) })
}

// renewDrill periodically renews this daemon's site-wide lock for the drill, until the drill ends.
func (d *daemon) renewDrill(number uint64) {
	if d.drill.number != number {
		return
	}
	asked := d.h.clock()
	c := replicated.HoldDrill{
		Number:      number,
		Kind:        "move",
		Target:      "scada",
		RequestedBy: replicated.Requester{Name: "operator", Role: "OPERATOR"},
	}
	d.submit(d.asHost(replicated.Command{HoldDrill: &c}), false, func(entered bool, r replicated.Result) {
		switch {
		case d.drill.number != number || !entered:
		case r.OK():
			d.drill.held = asked
		default:
			d.drill = drillRunner{} // another drill is in progress
		}
	})
	d.after(d.h.trueTime(replicated.DrillRenewal), func() { d.renewDrill(number) })
}

func (d *daemon) endDrill(number uint64) {
	if d.drill.number == number {
		d.drill = drillRunner{}
	}
}

// endsDrills periodically ends a drill that the cluster state assigns to this host but that this daemon does not run.
// Such a drill has just finished, or was started by a previous daemon or by a failed host.
func (d *daemon) endsDrills() {
	if on := d.h.log().states[d.h.raft.applied].Drill; on.Runner == d.h.name && !on.Displaced && d.drill.number == 0 {
		d.submit(d.asHost(replicated.Command{EndDrill: &replicated.EndDrill{Number: on.Number}}), false,
			func(bool, replicated.Result) {})
	}
	d.after(time.Second, d.endsDrills)
}

func (d *daemon) asHost(c replicated.Command) replicated.Command {
	c.Version, c.By, c.Boot = replicated.CommandVersion, replicated.Requester{Name: d.h.name,
		Role: replicated.RoleHost}, d.h.boot()
	return c
}

// drills checks that at most one host runs a drill at a time, and records when a drill was last in progress.
func (c *checker) drills() {
	var busy *daemon
	for _, h := range c.w.hosts {
		if h.d == nil || h.d.frozen || !h.d.runsDrill() {
			continue
		}
		if busy != nil {
			c.fail("two drills at the same time: %d on %s and %d on %s",
				busy.drill.number, busy.h.name, h.d.drill.number, h.name)
		}
		busy = h.d
	}
	if c.w.log.state().Drill.On() {
		c.drilled = c.w.now
	}
}

// countDrill counts a newly started drill in Stats.
func (c *checker) countDrill(before, after replicated.State) {
	if after.Drill.Number > before.Drill.Number {
		c.w.Stats.Drills++
	}
}
