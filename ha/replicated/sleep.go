package replicated

import "fmt"

// A server that nobody needs may sleep, to save power: the leader empties it, has its fence
// device switch it off, and switches it on before it is needed.
//
//	in service --emptying--> draining, maintenance --asleep--> off
//	     ^                                                      |
//	     +------ "" when it has a lease <--waking, switched on--+
//
// A sleeping host has no vote, so that the others may still lose one of them. It is switched off
// after that, and not at all where fewer than LeastVoters would be left. A person's order
// counts for more: `resume` wakes it, `drain` leaves it as it is, out of service.

// Sleep is how far a host is on that way; "" for one that is not on it.
type Sleep string

const (
	Emptying Sleep = "emptying"
	Asleep   Sleep = "asleep"
	Waking   Sleep = "waking"
)

// LeastVoters of a site of which a host sleeps.
const LeastVoters = 2

// SaveHost takes a host one step further. Only a leader proposes it, to its own log.
type SaveHost struct {
	Host   string `json:"host"`
	To     Sleep  `json:"to,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// HasVote tells whether the host counts for a quorum of the site.
func (h Host) HasVote() bool { return h.Service != Removed && h.Sleep != Asleep }

func (s *State) saveHost(c SaveHost, by Requester) *Refusal {
	h, ok := s.Hosts[c.Host]
	what := ""
	switch {
	case !ok:
		return UnknownHost(c.Host)
	case h.Sleep == c.To:
		return nil
	case c.To == Emptying && h.Service == InService && h.Role == Server:
		h.Service, what = Draining, "is emptied and switched off, to save power"
	case c.To == Asleep && h.Sleep == Emptying && h.Service == Maintenance:
		what = "is empty, and is switched off"
	case c.To == Waking && h.Sleep == Asleep:
		what = "is switched on again"
	case c.To == "" && h.Sleep != Asleep:
		h.Service, what = InService, "is back in service"
	default:
		return refuse(Stale, "host %s is %s, %s: it cannot go to %q", c.Host, h.Service, h.Sleep, c.To)
	}
	h.Sleep, h.By = c.To, by
	s.changeHost(h, h.serviceEvent(), fmt.Sprintf("host %s %s", c.Host, what), c.Reason, by)
	return nil
}

// overruleSleep is a person's order for a host that sleeps, or is about to.
func (s *State) overruleSleep(h Host, c SetMaintenance, by Requester) {
	what := "stays out of service"
	switch {
	case c.On:
		h.Sleep = ""
	case h.Sleep == Emptying:
		h.Sleep, h.Service, what = "", InService, "is back in service"
	case h.Sleep == Waking:
		return
	default:
		h.Sleep, what = Waking, "is switched on again"
	}
	h.By = by
	s.changeHost(h, h.serviceEvent(), fmt.Sprintf("host %s %s", h.Name, what), c.Reason, by)
}

// serviceEvent returns the kind of the event that brought h into its current state of service and sleep.
func (h Host) serviceEvent() EventKind {
	switch {
	case h.Sleep == Asleep:
		return EventHostAsleep
	case h.Sleep == Waking:
		return EventHostWaking
	case h.Service == InService:
		return EventHostResumed
	}
	return EventHostDraining
}
