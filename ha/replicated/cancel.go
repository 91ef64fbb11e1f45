package replicated

import (
	"fmt"

	"bumpless/ha/plan"
)

// Cancel is the command that cancels the move with the ID Move. If Move is "", it cancels the drain of Host together
// with the drain's moves. Only the source host of a move knows whether it has handed the guest over to the destination.
// So a move that has left the phase Preparing is only marked as cancelled, and the source host then ends the move. If
// the source host has already allowed the guest to be paused for the switchover, the move runs to its end.
type Cancel struct {
	Move   string `json:"move,omitempty"`
	Host   string `json:"host,omitempty"`
	Reason string `json:"reason,omitempty"`
}

func (s *State) cancel(c Cancel, by Requester) *Refusal {
	if c.Move == "" {
		return s.cancelDrain(c, by)
	}
	m, ok := s.FindMove(c.Move)
	switch {
	case c.Host != "":
		return refuse(Malformed, "the command cancels both move %s and the drain of host %.64s", c.Move, c.Host)
	case !ok:
		return refuse(NotFound, "no move is named %q", c.Move)
	case m.Outcome == plan.Moved:
		return refuse(TooLate, "it is too late to cancel move %s: guest %s runs on host %s; "+
			"`bumpless guest move %[2]s %[4]s` moves it back", m.ID, m.Guest, m.To, m.From)
	case m.Phase == Finished:
		return refuse(TooLate, "move %s has already ended as %s", m.ID, m.Outcome)
	case m.Phase == InDoubt:
		return refuse(TooLate, "it is too late to cancel move %s: host %s has sent COMMIT, so guest %s may already "+
			"run on host %s; wait for the outcome in `bumpless status`", m.ID, m.From, m.Guest, m.To)
	}
	s.cancelMove(m, c.Reason, by)
	return nil
}

func (s *State) cancelDrain(c Cancel, by Requester) *Refusal {
	h, ok := s.Hosts[c.Host]
	switch {
	case !ok:
		return UnknownHost(c.Host)
	case h.Service == plan.Maintenance:
		return refuse(TooLate,
			"the drain of host %s has finished: `bumpless host resume %[1]s` returns it to service", c.Host)
	case h.Service != plan.Draining && !h.Prepared:
		return refuse(NotFound, "host %s is not being drained; `bumpless operation cancel GUEST` cancels the move of a guest",
			c.Host)
	}
	for _, guest := range sortedKeys(s.Moves) {
		if m := s.Moves[guest]; m.From == c.Host && m.Cause == plan.CauseDrain && m.Phase != InDoubt {
			s.cancelMove(m, c.Reason, by)
		}
	}
	return s.setMaintenance(SetMaintenance{Host: c.Host, Reason: withReason("the drain was cancelled", c.Reason)}, by)
}

func (s *State) cancelMove(m Move, reason string, by Requester) {
	if m.Cancelled != "" {
		return
	}
	m.Cancelled = Clip(withReason(by.Name+" cancelled the move", reason))
	s.Moves[m.Guest] = m
	s.note(by, m.event(EventMoveCancelled, fmt.Sprintf("move %s: %s", m.ID, m.Cancelled)))
	if _, there := s.Guests[m.Guest].MayRun[m.From]; there && m.Phase == Preparing {
		s.endMove(m, plan.Refused, m.Cancelled, false, by) // the source's migrator has not started yet
	}
}

func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}
