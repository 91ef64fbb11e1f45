package replicated

import (
	"bumpless/ha/plan"
	"fmt"
)

// An idle server may sleep to save power. The leader empties it, powers it off through its fence device, and powers
// it on again before it is needed.
//
//	in service --emptying--> draining, maintenance --asleep--> off
//	     ^                                                      |
//	     +------ "" when it has a lease <--waking, switched on--+
//
// A sleeping host normally has no vote, so that the remaining hosts can still tolerate one failure. The host is powered
// off only after it has lost its vote, and never if fewer than LeastVoters would remain. The exception is a site in
// which an even number of hosts stays awake. One more voter does not enlarge its quorum, so one sleeping host keeps its
// vote. If the site loses its quorum, the remaining hosts switch that host on to regain it.
//
// An operator's request takes precedence: `host resume` wakes the host, and `host drain` leaves it out of service.

// LeastVoters is the minimum number of voters that must remain while a host sleeps.
const LeastVoters = 2

// SaveHost advances a host to its next power-saving state. Only the leader proposes it, and it is never forwarded.
type SaveHost struct {
	Host   string     `json:"host"`
	To     plan.Sleep `json:"to,omitempty"`
	Reason string     `json:"reason,omitempty"`
}

// HasVote reports whether the host counts towards the site's quorum.
func (h Host) HasVote() bool {
	return h.Service != plan.Removed && (h.Sleep != plan.Asleep || h.KeepsVote)
}

func (s *State) saveHost(c SaveHost, by Requester) *Refusal {
	h, ok := s.Hosts[c.Host]
	what := ""
	switch {
	case !ok:
		return UnknownHost(c.Host)
	case h.Sleep == c.To:
		return nil
	case c.To == plan.Emptying && h.Service == plan.InService && h.Role == Server:
		h.Service, what = plan.Draining, "is being emptied and switched off to save power"
	case c.To == plan.Asleep && h.Sleep == plan.Emptying && h.Service == plan.Maintenance:
		what, h.KeepsVote = "is empty, and is switched off", s.spareVote(c.Host)
	case c.To == plan.Waking && h.Sleep == plan.Asleep:
		what = "is switched on again"
	case c.To == "" && h.Sleep != plan.Asleep:
		h.Service, what = plan.InService, "is back in service"
	default:
		return refuse(Stale, "host %s has service state %s and sleep state %q: its sleep state cannot change to %q",
			c.Host, h.Service, h.Sleep, c.To)
	}
	h.Sleep, h.By = c.To, by
	s.changeHost(h, h.serviceEvent(), fmt.Sprintf("host %s %s", c.Host, what), c.Reason, by)
	return nil
}

// spareVote reports whether the host's vote leaves the quorum as large as it is without that vote. That is the case if
// the other voters are an even number, and all of them are awake.
func (s *State) spareVote(host string) bool {
	others := 0
	for name, h := range s.Hosts {
		if name == host || !h.HasVote() {
			continue
		}
		if h.Sleep == plan.Asleep {
			return false
		}
		others++
	}
	return others > LeastVoters && others%2 == 0
}

// settleVotes takes the vote from a sleeping host once that vote would enlarge the quorum.
func (s *State) settleVotes() {
	for name, h := range s.Hosts {
		if h.KeepsVote && (h.Sleep != plan.Asleep || !s.spareVote(name)) {
			h.KeepsVote = false
			s.Hosts[name] = h
		}
	}
}

// overruleSleep applies an operator's drain or resume request to a host that is in a power-saving state.
func (s *State) overruleSleep(h Host, c SetMaintenance, by Requester) {
	what := "stays out of service"
	switch {
	case c.On:
		h.Sleep = ""
	case h.Sleep == plan.Emptying:
		h.Sleep, h.Service, what = "", plan.InService, "is back in service"
	case h.Sleep == plan.Waking:
		return
	default:
		h.Sleep, what = plan.Waking, "is switched on again"
	}
	h.By = by
	s.changeHost(h, h.serviceEvent(), fmt.Sprintf("host %s %s", h.Name, what), c.Reason, by)
}

// serviceEvent returns the kind of event that describes the current service state and power-saving state of h.
func (h Host) serviceEvent() EventKind {
	switch {
	case h.Sleep == plan.Asleep:
		return EventHostAsleep
	case h.Sleep == plan.Waking:
		return EventHostWaking
	case h.Service == plan.InService:
		return EventHostResumed
	}
	return EventHostDraining
}
