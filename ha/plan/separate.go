package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Shared describes guests of one redundancy group that run on the same host.
type Shared struct {
	Group, Host string
	Guests      []string // sorted; at least two
}

// Sharing returns the guests that share a host with another guest of their redundancy group, sorted by host.
func Sharing(f Facts) []Shared { return newSite(&f).sharing() }

func (s *site) sharing() (list []Shared) {
	for i := range s.Hosts {
		host := s.Hosts[i].Name
		for _, g := range s.on[host] {
			if g.Group == "" {
				continue
			}
			shared := Shared{Group: g.Group, Host: host}
			for _, o := range s.groups[g.Group] {
				if o.Owner == host && o.WantRunning {
					shared.Guests = append(shared.Guests, o.Name)
				}
			}
			if len(shared.Guests) > 1 && shared.Guests[0] == g.Name {
				list = append(list, shared)
			}
		}
	}
	return list
}

// separateTries applies when both guests of a redundant pair run on one host. After this many failed attempts to move
// one guest away, the other guest is moved instead.
const separateTries = 3

// separateNext looks for a redundant pair of guests on one host, and proposes to move one of the two away as soon as
// another server can take it.
func (s *site) separateNext() []Proposal {
	for _, shared := range s.sharing() {
		if !s.places[shared.Host].Contact {
			continue
		}
		var guests []*Guest
		for _, name := range shared.Guests {
			guests = append(guests, s.guests[name])
		}
		if slices.ContainsFunc(guests, s.sharesByRequest) {
			continue
		}
		slices.SortStableFunc(guests, s.byClaimToHost)
		for _, g := range guests {
			to := s.bestOf(g, func(p pair) bool { return p.takesApart() && p.recovered() })
			if to == nil {
				continue
			}
			p := pair{s, g, to}
			reasons := p.reasons(guestRules)
			if len(reasons) == 0 {
				return s.propose(Separate, g, to.Name, fmt.Sprintf(
					"%s: it shares host %s with its partner, and host %s can take it", Separate, g.Owner, to.Name))
			}
			lasting := slices.ContainsFunc(reasons, func(r Reason) bool { return !r.Transient })
			if p.cancelled() || g.Tries < separateTries && !lasting {
				// wait until this guest can move, so that the two redundant guests do not swap their hosts
				break
			}
		}
	}
	return nil
}

// sharesByRequest reports whether the running drill moved g to its host, or a user did so less than
// Automation.RestoreAfter ago.
func (s *site) sharesByRequest(g *Guest) bool {
	m := s.ended[g.LastMove]
	if s.KeepApart || m == nil || m.Outcome != Moved {
		return false
	}
	return m.Cause == CauseDrill && s.Drill ||
		m.Cause == CauseUser && m.EndSeen && s.Now-m.Ended < s.Automation.restoreAfter()
}

// byClaimToHost sorts two redundant guests that share a host, so that the guest that should leave comes first. That is
// the guest that prefers another host, otherwise the guest that was moved there, otherwise the guest that was started
// last.
func (s *site) byClaimToHost(a, b *Guest) int {
	prefers := func(g *Guest) int {
		return btoi(g.Preferred == g.Owner) - btoi(g.Preferred != "" && g.Preferred != g.Owner)
	}
	moved := func(g *Guest) int {
		for i, m := range slices.Backward(s.Past) {
			if m.Guest == g.Name && m.Outcome == Moved && m.To == g.Owner && m.Cause != CauseSeparate {
				return i
			}
		}
		return -1
	}
	return cmp.Or(cmp.Compare(prefers(a), prefers(b)), cmp.Compare(moved(b), moved(a)),
		cmp.Compare(b.Arrived, a.Arrived))
}

// flapWindow detects unstable hosts. A host that is evacuated twice within this time is treated as alternating between
// healthy and failing.
const flapWindow = time.Hour

// recovered reports whether the host is healthy again after guests of this redundancy group were evacuated from it.
// Unknown health does not count as healthy. After a repeated evacuation, the host must have been healthy for
// Automation.RestoreAfter, so that alternating health does not move guests back and forth.
func (p pair) recovered() bool {
	lately, evacuated := 0, false
	for i := range p.Past {
		m := &p.Past[i]
		if g := p.guests[m.Guest]; g == nil || g.Group != p.g.Group || m.From != p.h.Name || m.Outcome != Moved {
			continue
		}
		if evacuated = m.Cause == CauseEvacuation; evacuated && m.EndSeen && p.Now-m.Ended < flapWindow {
			lately++
		}
	}
	switch {
	case !evacuated:
		return true
	case lately > 1:
		return p.h.WellFor >= p.Automation.restoreAfter()
	}
	return p.h.Health.State == OK || p.h.Health.State == Degraded
}
