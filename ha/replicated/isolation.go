package replicated

import (
	"fmt"
)

// Isolation is what a guest does when its host has lost its lease, because the host
// reaches no quorum.
type Isolation string

const (
	// StopIsolated: the guest is killed in time, so that another host may start it
	// after the waiting period. "" means the same.
	StopIsolated Isolation = "stop"
	// RunIsolated: the guest runs on. No other host may start it before its own host,
	// a fence or a person has said that it stopped. Waiting proves nothing.
	RunIsolated Isolation = "run"
)

// AcceptIsolation is a host's own word that its copy of Guest needs a lease again.
// Index is Guest.IsolationIndex as the host knew it.
type AcceptIsolation struct {
	Host  string `json:"host"`
	Guest string `json:"guest"`
	Index uint64 `json:"index"`
}

// OutlivesWaiting: the copies of the guest may be alive however long their host has
// been silent.
func (g Guest) OutlivesWaiting() bool { return g.Isolation == RunIsolated }

// isolate takes in what the site file wants. "run" holds at once: a host that does not
// know it yet kills its copy, which is needless and safe. "stop" holds when the host of
// the guest's copy has accepted it, since that host may be isolated right now.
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
		return refuse(NotAllowed, "%s cannot accept for host %s that guest %s needs a lease: only the host itself can", by.Name, c.Host, c.Guest)
	}
	_, here := g.MayRun[c.Host]
	if c.Index != g.IsolationIndex || !here || len(g.MayRun) != 1 || g.WhenIsolated == RunIsolated {
		return refuse(Stale, "host %s accepted that guest %s needs a lease, which has been decided anew since", c.Host, c.Guest)
	}
	if g.Isolation == g.WhenIsolated {
		return nil
	}
	g.Isolation = g.WhenIsolated
	s.Guests[c.Guest] = g
	s.note(by, Event{Kind: EventIsolationChanged, Guest: c.Guest, Host: c.Host, Text: fmt.Sprintf("guest %s stops from now on when its host is isolated", c.Guest)})
	return nil
}
