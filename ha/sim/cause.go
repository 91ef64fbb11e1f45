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
	failedStart := ""
	if a := cmd.Assign; a != nil && a.Retry {
		failedStart = a.Guest
	} else if r := cmd.ReportStopped; r != nil && r.StartFailed && len(after.Guests[r.Guest].MayRun) == 0 {
		failedStart = r.Guest
	}
	if g := before.Guests[failedStart]; g.StartCause == plan.CauseRestart && g.PendingCause == "" {
		c.restartBook[instance(failedStart)] = true // the requested restart has not happened yet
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
