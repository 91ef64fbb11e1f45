package sim

import (
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// restartBook holds the instances whose restart a user has requested, unless their host was lost or the guest was
// stopped afterwards.
type restartBook map[instanceID]bool

// checkStartCause checks that exactly the requested restarts are recorded as such. cmd has been accepted.
func (c *checker) checkStartCause(before, after replicated.State, cmd replicated.Command) {
	instance := func(guest string) instanceID { return instanceID{guest, before.Guests[guest].Instance} }
	if p := cmd.SetPower; p != nil && p.To == replicated.PowerRestart {
		c.restartBook[instance(p.Guest)] = true
	}
	for name, g := range after.Guests {
		was := before.Guests[name]
		hostLost := cmd.HostGone != nil && cmd.HostGone.Host == was.Owner && g.Owner == ""
		if hostLost || !g.WantRunning && len(g.MayRun) == 0 {
			delete(c.restartBook, instance(name))
		}
	}
	if a := cmd.Assign; a != nil {
		requested, cause := c.restartBook[instance(a.Guest)], after.Guests[a.Guest].StartCause
		if requested != (cause == plan.CauseRestart) {
			c.fail("guest %s is started with the cause %q; a restart was requested: %v", a.Guest, cause, requested)
		}
	}
}
