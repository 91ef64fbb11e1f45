package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Proposal is one thing that should happen now: a guest is started on To, or moved there
// from From.
type Proposal struct {
	Situation Situation `json:"situation"`
	Guest     string    `json:"guest"`
	From      string    `json:"from,omitempty"`
	To        string    `json:"to"`
	// Reason explains the proposal to operators.
	Reason string `json:"reason"`
	// BesidePartner: a partner of its redundancy group is on To.
	BesidePartner bool `json:"beside_partner,omitempty"`
	// Mode is Act where the leader proposes it to the log, and Advise where a person decides.
	Mode Mode `json:"mode"`
}

// Next says what should happen now, the most urgent first. At most one guest is placed at a
// time, since the next choice must see it, and at most one guest leaves each host at a time:
// moves that share a link would break each other's estimates.
func Next(f Facts) []Proposal {
	s := newSite(&f)
	list := s.placeNext()
	for i := range s.Hosts {
		list = append(list, s.emptyHost(s.places[s.Hosts[i].Name])...)
	}
	list = append(list, s.wakeNext()...)
	for _, next := range []func() []Proposal{s.restoreNext, s.relieveNext, s.spreadNext, s.consolidateNext} {
		if len(list) == 0 && len(s.Moves) == 0 && !s.Drill {
			list = s.allowed(next())
		}
	}
	return s.allowed(list)
}

// allowed by the site file.
func (s *site) allowed(list []Proposal) []Proposal {
	return slices.DeleteFunc(list, func(p Proposal) bool { return p.Mode == Off })
}

func (s *site) propose(why Situation, g *Guest, to, text string) []Proposal {
	mode := s.Automation.Mode(why)
	if (why == Relieve || why == Spread) && mode == Act && s.tired() {
		mode, text = Advise, fmt.Sprintf("%s (%d such moves within an hour are enough: a person decides)", text, hourlyMoves)
	}
	return []Proposal{{Situation: why, Guest: g.Name, From: g.Owner, To: to, Reason: text, Mode: mode}}
}

// placeNext gives a guest that runs nowhere to a host.
func (s *site) placeNext() []Proposal {
	if s.gathering() {
		return nil
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		if !g.WantRunning || len(g.On) > 0 || s.moving[g.Name] != nil {
			continue
		}
		start := *g
		start.Owner = ""
		if s.best(&start) != nil {
			e := s.choose(&start)
			return s.propose(Place, &start, e.To, "it runs nowhere, and "+e.Reason)
		}
	}
	return nil
}

// gathering: this leader is new, and some server that is on has not been heard yet. To place
// guests now would put all of them on the first host that speaks.
func (s *site) gathering() bool {
	return s.LeaderFor <= 2*s.Lease && slices.ContainsFunc(s.Hosts, func(h Host) bool {
		return h.Server && h.Service == "" && !h.Contact && !h.Off
	})
}

// best destination of a guest, nil when every host is ruled out.
func (s *site) best(g *Guest) *place { return s.bestBy(g, hostRules) }

func (s *site) bestBy(g *Guest, rules []rule) *place {
	var best *place
	least := 0.0
	for i := range s.Hosts {
		p := pair{s, g, s.places[s.Hosts[i].Name]}
		if p.blocked(rules) {
			continue
		}
		if c := p.cost(); best == nil || c < least {
			best, least = p.h, c
		}
	}
	return best
}

// emptyHost moves the next guest off a host that is drained or fails.
func (s *site) emptyHost(h *place) []Proposal {
	why, text := s.mustEmpty(h)
	if why == "" || h.leaving > 0 {
		return nil
	}
	list := s.on[h.Name]
	if why == Evacuate {
		list = slices.Clone(list)
		slices.SortStableFunc(list, s.firstToSave)
	}
	for _, g := range list {
		if (pair{s, g, h}).blocked(guestRules) {
			continue // `explain` says why; the next guest may do better
		}
		if to := s.best(g); to != nil {
			return s.propose(why, g, to.Name, text)
		}
		if to := s.bestBy(g, partnersShare); to != nil && why == Evacuate && s.Automation.PartnersMayShare {
			list := s.propose(why, g, to.Name, text+"; it shares host "+to.Name+" with its partner until then")
			list[0].BesidePartner = true
			return list
		}
	}
	return nil
}

func (s *site) mustEmpty(h *place) (why Situation, text string) {
	switch {
	case h.Service == "draining":
		return Drain, string(Drain)
	case h.Service != "" || !h.Server || h.Health.State != Failing || s.commonFault(h) != "":
		return "", ""
	}
	return Evacuate, fmt.Sprintf("%s: host %s is %s", Evacuate, h.Name, h.Health.String())
}

// firstToSave orders the guests of a failing host: first those whose work no partner does,
// then the ones that are gone soonest.
func (s *site) firstToSave(a, b *Guest) int {
	alone := func(g *Guest) int {
		for _, o := range s.groups[g.Group] {
			if o.Name != g.Name && o.Settled {
				return 1
			}
		}
		return 0
	}
	return cmp.Or(cmp.Compare(alone(a), alone(b)), cmp.Compare(a.MemoryMiB, b.MemoryMiB))
}

// commonFault is the cause of a failing host's findings that every other server in service
// reports too: heat or mains of the whole site, from which no move saves a guest. "" for none.
func (s *site) commonFault(h *place) string {
	for _, f := range h.Health.Findings {
		if f.State != Failing || f.Cause == "" {
			continue
		}
		others, same := 0, 0
		for i := range s.Hosts {
			o := &s.Hosts[i]
			if o.Name == h.Name || !o.Server || o.Service != "" {
				continue
			}
			others++
			if slices.ContainsFunc(o.Health.Findings, func(x Finding) bool { return x.Cause == f.Cause && x.State.Bad() }) {
				same++
			}
		}
		if others > 0 && same == others {
			return f.Cause
		}
	}
	return ""
}

// restoreNext lets a guest return to the host that it left because that host was drained or
// failing.
func (s *site) restoreNext() []Proposal {
	for i := range s.Guests {
		g := &s.Guests[i]
		m := s.ended[g.LastMove]
		if m == nil || m.Outcome != Moved || m.To != g.Owner || !m.forHost() || g.Preferred == g.Owner {
			continue
		}
		h := s.places[m.From]
		if h == nil || h.Health.State != OK || h.WellFor < s.restoreAfter(g, h) {
			continue
		}
		if p := (pair{s, g, h}); p.refuses() == "" && !p.blocked(guestRules) && !p.blocked(hostRules) {
			return s.propose(Restore, g, h.Name, fmt.Sprintf("%s: host %s has been well for %v", Restore, h.Name, h.WellFor.Round(time.Second)))
		}
	}
	return nil
}

// forHost: the guest was moved because of its host, and not for its own sake.
func (m *Move) forHost() bool {
	return m.Cause == CauseDrain || m.Cause == CauseEvacuation
}

// mostDoublings bounds the wait of a guest that left a host again and again.
const mostDoublings = 6

// restoreAfter doubles with each time that the guest left the host lately: a host whose
// health comes and goes does not make its guests come and go.
func (s *site) restoreAfter(g *Guest, h *place) time.Duration {
	again := s.departures[[2]string{g.Name, h.Name}] - 1
	return s.Automation.restoreAfter() << max(0, min(again, mostDoublings))
}
