package replicated

import (
	"fmt"
)

// Isolation selects what happens to a guest when its host cannot reach a quorum and loses its lease.
type Isolation string

const (
	// StopIsolated kills the guest in time for another host to start it after the failover delay. "" means the same.
	StopIsolated Isolation = "stop"
	// RunIsolated keeps the guest running. No other host may start it until its own host, a fence device or an
	// operator confirms that it has stopped. The failover delay does not apply.
	RunIsolated Isolation = "run"
)

// AcceptIsolation is a host's confirmation that its instance of Guest stops again if the lease is lost.
// Index is Guest.IsolationIndex as the host knew it.
type AcceptIsolation struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	Index uint64 `json:"index"`
}

// OutlivesWaiting reports whether an instance of g may still be alive after the failover delay has elapsed.
func (g Guest) OutlivesWaiting() bool { return g.Isolation == RunIsolated }

// isolate applies a change of WhenIsolated. "run" takes effect immediately; a host that has not seen the change yet
// kills its instance, which is unnecessary but safe. "stop" takes effect only after the guest's host has accepted it,
// because that host may be isolated right now.
func (g *Guest) isolate(index uint64) {
	g.IsolationIndex = index
	if g.WhenIsolated == RunIsolated || len(g.MayRun) == 0 {
		g.Isolation = g.WhenIsolated
	}
}

func (s *State) acceptIsolation(c AcceptIsolation, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if by.Name != c.Host {
		return refuse(NotAllowed, "%s cannot accept for host %s that guest %s needs a lease: only the host itself can",
			by.Name, c.Host, c.Guest)
	}
	_, here := g.MayRun[c.Host]
	if c.Index != g.IsolationIndex || !here || len(g.MayRun) != 1 || g.WhenIsolated == RunIsolated {
		return refuse(Stale, "host %s accepted that guest %s needs a lease, but the guest has changed since",
			c.Host, c.Guest)
	}
	if g.Isolation == g.WhenIsolated {
		return nil
	}
	g.Isolation = g.WhenIsolated
	s.Guests[c.Guest] = g
	s.note(by, Event{
		Kind:  EventIsolationChanged,
		Guest: c.Guest,
		Host:  c.Host,
		Text:  fmt.Sprintf("guest %s stops from now on when its host is isolated", c.Guest),
	})
	return nil
}
