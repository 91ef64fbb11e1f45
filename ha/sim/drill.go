package sim

import (
	"time"

	"bumpless/ha/replicated"
)

// conducting is a daemon's part in the site's drills, as appliance/daemon/drill/runner plays it.
type conducting struct {
	number uint64        // of the drill that it conducts, 0 for none
	held   time.Duration // by the host's clock: when the hold was asked for that was granted last
}

// longestDrill is how long a drill lasts whose conductor is not disturbed.
const longestDrill = 15 * time.Second

// conducts: this daemon may do something for its drill now.
func (d *daemon) conducts() bool {
	return d.drill.number > 0 && d.h.clock() < d.drill.held+replicated.DrillHold
}

// beginDrill as a person orders it. What the host knows of the log may be old.
func (d *daemon) beginDrill() {
	known := d.h.w.log.states[d.h.raft.applied].Drill
	if d.drill.number > 0 {
		return
	}
	d.drill = conducting{number: known.Number + 1, held: -replicated.DrillHold}
	d.renewDrill(d.drill.number)
	d.after(d.h.w.between(time.Second, longestDrill), func() { d.endDrill(known.Number + 1) })
}

// renewDrill holds the site for the drill until it has ended.
func (d *daemon) renewDrill(number uint64) {
	if d.drill.number != number {
		return
	}
	asked := d.h.clock()
	c := replicated.HoldDrill{Number: number, Kind: "move", Target: "scada", RequestedBy: replicated.Requester{Name: "operator", Role: "OPERATOR"}}
	d.enter(d.says(replicated.Command{HoldDrill: &c}), false, func(entered bool, r replicated.Result) {
		switch {
		case d.drill.number != number || !entered:
		case r.OK():
			d.drill.held = asked
		default:
			d.drill = conducting{} // another drill has the site
		}
	})
	d.after(d.h.trueTime(replicated.DrillRenewal), func() { d.renewDrill(number) })
}

func (d *daemon) endDrill(number uint64) {
	if d.drill.number == number {
		d.drill = conducting{}
	}
}

// endsDrills: a drill that the log gives to this host, and that this daemon does not conduct, is
// one of a former daemon, or of a host that was lost; or it was ended just now.
func (d *daemon) endsDrills() {
	if on := d.h.w.log.states[d.h.raft.applied].Drill; on.Runner == d.h.name && !on.Displaced && d.drill.number == 0 {
		d.enter(d.says(replicated.Command{EndDrill: &replicated.EndDrill{Number: on.Number}}), false, func(bool, replicated.Result) {})
	}
	d.after(time.Second, d.endsDrills)
}

func (d *daemon) says(c replicated.Command) replicated.Command {
	c.Version, c.By, c.Boot = replicated.CommandVersion, replicated.Requester{Name: d.h.name, Role: replicated.RoleHost}, d.h.boot()
	return c
}

// drills: one host at a time conducts one, and each ends although hosts are lost.
func (c *checker) drills() {
	var busy *daemon
	for _, h := range c.w.hosts {
		if h.d == nil || h.d.frozen || !h.d.conducts() {
			continue
		}
		if busy != nil {
			c.fail("two drills at the same time: %d on %s and %d on %s", busy.drill.number, busy.h.name, h.d.drill.number, h.name)
		}
		busy = h.d
	}
	if c.w.log.state().Drill.On() {
		c.drilled = c.w.now
	}
}

// countDrill for the statistics.
func (c *checker) countDrill(before, after replicated.State) {
	if after.Drill.Number > before.Drill.Number {
		c.w.Stats.Drills++
	}
}
