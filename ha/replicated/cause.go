package replicated

import "bumpless/ha/plan"

// NextStartCause returns the cause that an Assign of g to host would have.
// It follows from the state alone, so the leader and the guest's host cannot disagree about it.
func (s State) NextStartCause(g Guest, host string) plan.Cause {
	switch {
	case g.Instance == 0:
		return plan.CauseFirstStart
	case g.PendingCause != "":
		return g.PendingCause
	case g.Restarts():
		return plan.CauseRestart
	}
	return s.lossCause(g, host)
}

// keepStartCause gives the next start the cause of the last start, which has failed. No instance was lost, so the next
// start is not a restart after a crash or a failover.
func (g *Guest) keepStartCause() {
	if g.PendingCause == "" && !g.Restarts() {
		g.PendingCause = g.StartCause
	}
}

// lossCause returns the cause of a start on host that replaces a lost instance of g.
func (s State) lossCause(g Guest, host string) plan.Cause {
	_, inPlace := g.MayRun[host]
	switch {
	case s.Drill.stops(g):
		return plan.CauseDrill
	case !inPlace:
		return plan.CauseFailover
	case s.Hosts[host].BootIndex > g.startIndex():
		return plan.CauseHostReboot
	case g.faultCause() != "":
		return g.faultCause()
	}
	return plan.CauseCrash
}

// noteHostLost sets the cause of the next start of g, whose instance was lost with its host.
func (s *State) noteHostLost(g Guest) {
	g.PendingCause = plan.CauseFailover
	if s.Drill.stops(g) {
		g.PendingCause = plan.CauseDrill
	}
	s.Guests[g.Name] = g
}

// stops reports whether drill d is in progress and is meant to stop the current instance of g. That excludes an
// instance that was created during the drill, whose loss is a real failure.
func (d Drill) stops(g Guest) bool {
	if !d.On() || g.startIndex() > d.Index {
		return false
	}
	switch d.Kind {
	case DrillFailover:
		return d.Target == g.Name
	case DrillPower, DrillHang:
		return d.Target == g.Owner
	}
	return false
}

// checkMoveCause refuses a cause that is invalid for a move or that the requester may not use.
func (s *State) checkMoveCause(cause plan.Cause, by Requester) *Refusal {
	switch {
	case cause == plan.CauseUser:
	case cause == plan.CauseDrill:
		if !s.Drill.On() || s.Drill.RequestedBy.Name != by.Name {
			return refuse(NotAllowed, "the move is not part of a drill: %s has no drill in progress", by.Name)
		}
	case !cause.Automatic():
		return refuse(Malformed, "%.40q is not a cause of a move", cause)
	case by.Role != RoleHost:
		return refuse(NotAllowed, "only the leader can begin a move with the cause %s", cause)
	}
	return nil
}
