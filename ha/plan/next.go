package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Proposal is one step that should happen now. It starts Guest on host To, or moves it there from host From.
// If Guest is "", the proposal puts host From to sleep or wakes it.
type Proposal struct {
	Situation Situation `json:"situation"`
	Guest     string    `json:"guest"`
	From      string    `json:"from,omitempty"`
	To        string    `json:"to"`
	// Reason explains the proposal to operators.
	Reason string `json:"reason"`
	// BesidePartner is true if the destination host, To, already runs another guest of the same redundancy group.
	BesidePartner bool `json:"beside_partner,omitempty"`
	// Mode is Act if the leader carries out the proposal, and Advise if an operator decides.
	Mode Mode `json:"mode"`
}

// Next returns what should happen now, most urgent first. It places at most one guest at a time, because the next
// placement depends on the result. For the same reason it begins at most one move off each host, although earlier moves
// may still be in progress.
func Next(f Facts) []Proposal {
	s := newSite(&f)
	list := s.placeNext()
	for i := range s.Hosts {
		list = append(list, s.emptyHost(s.places[s.Hosts[i].Name])...)
	}
	list = append(list, s.wakeNext()...)
	if list = s.allowed(list); len(s.Moves) == 0 && !slices.ContainsFunc(list, Proposal.acts) {
		list = append(s.separateNext(), list...)
	}
	for _, next := range []func() []Proposal{s.restoreNext, s.relieveNext, s.spreadNext, s.consolidateNext} {
		if len(list) == 0 && len(s.Moves) == 0 && !s.Drill {
			list = s.allowed(next())
		}
	}
	return s.allowed(list)
}

func (p Proposal) acts() bool { return p.Mode == Act }

// allowed removes the proposals whose situation is turned off in the configuration.
func (s *site) allowed(list []Proposal) []Proposal {
	return slices.DeleteFunc(list, func(p Proposal) bool { return p.Mode == Off })
}

func (s *site) propose(why Situation, g *Guest, to, text string) []Proposal {
	mode := s.Automation.Mode(why)
	if (why == Relieve || why == Spread) && mode == Act && s.hourlyLimitReached() {
		mode = Advise
		text = fmt.Sprintf("%s (the limit of %d such moves per hour is reached, so an operator must decide)",
			text, hourlyMoves)
	}
	beside := pair{s, g, s.places[to]}.partner() != nil
	return []Proposal{{
		Situation:     why,
		Guest:         g.Name,
		From:          g.Owner,
		To:            to,
		Reason:        text,
		BesidePartner: beside,
		Mode:          mode,
	}}
}

// placeNext proposes a host for the first guest that should run but has no instance.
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
			return s.propose(Place, &start, e.To, "it is not running, and "+e.Reason)
		}
	}
	return nil
}

// gathering reports whether this leader was just elected and some server has not contacted it yet. Placing guests now
// would put all of them on the first host that requests a lease.
func (s *site) gathering() bool {
	return s.LeaderFor <= 2*s.Lease && slices.ContainsFunc(s.Hosts, func(h Host) bool {
		return h.Server && h.Service == InService && !h.Contact && !h.Off && !h.Silent
	})
}

// best returns the cheapest destination for g, or nil if every host is excluded.
func (s *site) best(g *Guest) *place {
	return s.bestOf(g, pair.eligible)
}

// bestOf returns the cheapest of the hosts that are eligible for g, or nil if there is none.
func (s *site) bestOf(g *Guest, eligible func(pair) bool) *place {
	var best *place
	least := 0.0
	for i := range s.Hosts {
		p := pair{s, g, s.places[s.Hosts[i].Name]}
		if !eligible(p) {
			continue
		}
		if c := p.cost(); best == nil || c < least {
			best, least = p.h, c
		}
	}
	return best
}

// Limits on the moves that leave one host at the same time. Two copies keep the LANs busy while one of them is being
// prepared or switched over. More copies would only take bandwidth from the most critical guest. A move from a standby
// needs almost no bandwidth, but its switchover needs CPU time at both ends.
const (
	maxCopying = 2
	maxLeaving = 4
)

// emptyHost proposes to move the next guest off a draining or failing host.
func (s *site) emptyHost(h *place) []Proposal {
	why, text := s.mustEmpty(h)
	if why == "" || h.leaving >= maxLeaving {
		return nil
	}
	for _, g := range s.leavingOrder(h.Name) {
		if (pair{s, g, h}).blocked(guestRules) {
			continue // try the next guest; `bumpless guest show` shows why this guest is blocked
		}
		to := s.best(g)
		if to == nil || h.copying >= maxCopying && to.Name != g.StandbyHost {
			continue
		}
		partner := pair{s, g, to}.partner()
		if partner == nil {
			return s.propose(why, g, to.Name, text)
		}
		if !s.gathering() { // otherwise a server that has not contacted this leader yet may be free
			return s.propose(why, g, to.Name,
				fmt.Sprintf("%s; the guest shares host %s with its partner %s", text, to.Name, partner.Name))
		}
	}
	return nil
}

func (s *site) mustEmpty(h *place) (why Situation, text string) {
	switch {
	case h.Service == Draining:
		return Drain, string(Drain)
	case h.Service != InService || !h.Server || h.Health.State != Failing || s.commonFault(h) != "":
		return "", ""
	}
	return Evacuate, fmt.Sprintf("%s: host %s is %s", Evacuate, h.Name, h.Health.String())
}

// leavingOrder returns the guests of a draining or failing host in the sequence in which they leave. Guests without a
// running redundant partner come first, then guests with less memory, which move faster.
func (s *site) leavingOrder(host string) []*Guest {
	alone := func(g *Guest) int {
		for _, o := range s.groups[g.Group] {
			if o.Name != g.Name && o.Settled {
				return 1
			}
		}
		return 0
	}
	return slices.SortedStableFunc(slices.Values(s.on[host]), func(a, b *Guest) int {
		return cmp.Or(cmp.Compare(alone(a), alone(b)), cmp.Compare(a.MemoryMiB, b.MemoryMiB))
	})
}

// commonFault returns the cause of a failing host's hardware problems if every other server in service reports the same
// cause, or "". No move protects a guest from such a site-wide fault, for example heat or a mains failure.
func (s *site) commonFault(h *place) string {
	for _, f := range h.Health.Findings {
		if f.State != Failing || f.Cause == "" {
			continue
		}
		others, same := 0, 0
		for i := range s.Hosts {
			o := &s.Hosts[i]
			if o.Name == h.Name || !o.Server || o.Service != InService {
				continue
			}
			others++
			if slices.ContainsFunc(o.Health.Findings,
				func(x Finding) bool { return x.Cause == f.Cause && x.State.Bad() }) {
				same++
			}
		}
		if others > 0 && same == others {
			return f.Cause
		}
	}
	return ""
}

// restoreNext proposes to move a guest back to the host that it left in a drain or an evacuation.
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
		if p := (pair{s, g, h}); p.takesApart() && !p.blocked(guestRules) {
			text := fmt.Sprintf("%s: host %s has been healthy for %v", Restore, h.Name, h.WellFor.Round(time.Second))
			return s.propose(Restore, g, h.Name, text)
		}
	}
	return nil
}

// forHost reports whether the move was part of a drain or an evacuation.
func (m *Move) forHost() bool {
	return m.Cause == CauseDrain || m.Cause == CauseEvacuation
}

// maxDoublings limits how often restoreAfter doubles the delay for a guest that left a host repeatedly.
const maxDoublings = 6

// restoreAfter returns how long h must be healthy before g returns to it. The delay doubles for each recent
// departure of g from h, so that flapping health does not move guests back and forth.
func (s *site) restoreAfter(g *Guest, h *place) time.Duration {
	again := s.departures[[2]string{g.Name, h.Name}] - 1
	return s.Automation.restoreAfter() << max(0, min(again, maxDoublings))
}
