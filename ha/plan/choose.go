package plan

import (
	"cmp"
	"fmt"
	"slices"
)

// Weights of the cost; see the package comment for their order.
const (
	costFailing      = 10_000
	costUnfit        = 5_000 // it could not be started there
	costRefuses      = 5_000 // its daemon would refuse the move
	costDegraded     = 1_000
	costNotPreferred = 100
	costUnknown      = 40 // a host of unknown health
	costRecentMove   = 30 // per move of this guest away from that host lately
	costMemoryFull   = 20 // for a host whose guest memory would be used up, in proportion below
	costPerGuest     = 5
)

// Term is one named number of a cost or a limit.
type Term struct {
	Name   string  `json:"name"`
	Value  float64 `json:"value"`
	Unit   string  `json:"unit,omitempty"`
	Reason string  `json:"reason"`
}

// Candidate is one host with its cost, or with what rules it out.
type Candidate struct {
	Host string `json:"host"`
	// RuledOut is the text of the first of Blockers, "" when there is none.
	RuledOut string   `json:"ruled_out,omitempty"`
	Blockers []Reason `json:"blockers,omitempty"`
	Cost     float64  `json:"cost"`
	Terms    []Term   `json:"terms,omitempty"`
}

// Explanation is a decision with all its reasons. To is "" when every host is
// ruled out.
type Explanation struct {
	Guest      string      `json:"guest"`
	From       string      `json:"from,omitempty"`
	To         string      `json:"to,omitempty"`
	Reason     string      `json:"reason"`
	Candidates []Candidate `json:"candidates"`
	// Blockers concern the guest and no single host: it does not go anywhere now.
	Blockers []Reason `json:"blockers,omitempty"`
	// Terms that concern the guest and no single host (waiting for proof).
	Terms []Term `json:"terms,omitempty"`
}

// Against are the reasons why the guest cannot go to the host.
func (e Explanation) Against(host string) []Reason {
	list := slices.Clone(e.Blockers)
	for _, c := range e.Candidates {
		if c.Host == host {
			list = append(list, c.Blockers...)
		}
	}
	return list
}

// Choose picks a destination for g, which may differ from what the facts say of it: a guest
// without an owner is to be started.
func Choose(f Facts, g Guest) Explanation { return newSite(&f).choose(&g) }

func (s *site) choose(g *Guest) Explanation {
	e := Explanation{Guest: g.Name, From: g.Owner, Blockers: pair{s, g, nil}.reasons(guestRules)}
	if g.Owner != "" {
		e.Terms = append(e.Terms, Term{Name: "pause", Value: float64(g.mayCost().PauseMs), Unit: "ms", Reason: g.prediction()})
	}
	for i := range s.Hosts {
		p := pair{s, g, s.places[s.Hosts[i].Name]}
		c := Candidate{Host: p.h.Name, Blockers: p.reasons(hostRules)}
		if len(c.Blockers) > 0 {
			c.RuledOut = c.Blockers[0].Text
		} else {
			c.Cost, c.Terms = p.cost(), p.terms()
		}
		e.Candidates = append(e.Candidates, c)
	}
	slices.SortFunc(e.Candidates, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(btoi(a.RuledOut != ""), btoi(b.RuledOut != "")), cmp.Compare(a.Cost, b.Cost), cmp.Compare(a.Host, b.Host))
	})
	if len(e.Candidates) == 0 || e.Candidates[0].RuledOut != "" {
		e.Reason = "no host can take guest " + g.Name + reasons(e.Candidates)
		return e
	}
	e.To = e.Candidates[0].Host
	e.Reason = fmt.Sprintf("host %s has the lowest cost, %.1f", e.To, e.Candidates[0].Cost)
	return e
}

// item is one part of the cost of a host, and how it is said.
type item struct {
	name string
	cost func(pair) float64
	why  func(pair) string
}

var items = []item{
	{"guests", func(p pair) float64 { return costPerGuest * float64(p.others()) }, func(p pair) string { return fmt.Sprintf("%d there already", p.others()) }},
	{"memory", func(p pair) float64 { return costMemoryFull * p.memoryUsed() }, func(p pair) string { return fmt.Sprintf("%.0f %% used with this guest", 100*p.memoryUsed()) }},
	{"preference", func(p pair) float64 { return count(costNotPreferred, p.g.Preferred != "" && p.g.Preferred != p.h.Name) },
		func(p pair) string { return "the site file prefers host " + p.g.Preferred }},
	{"unfit", func(p pair) float64 { return count(costUnfit, slices.Contains(p.g.Unfit, p.h.Name)) },
		func(p pair) string { return "it could not be started there: see `bumpless events`" }},
	{"preflight", func(p pair) float64 { return count(costRefuses, p.refuses() != "") }, func(p pair) string { return "it would be refused: " + p.refuses() }},
	{"ping-pong", func(p pair) float64 { return costRecentMove * float64(p.departures[[2]string{p.g.Name, p.h.Name}]) },
		func(p pair) string {
			return fmt.Sprintf("left it %d times lately", p.departures[[2]string{p.g.Name, p.h.Name}])
		}},
	{"health", pair.healthCost, func(p pair) string { return "its health is " + p.h.Health.String() }},
}

func (p pair) cost() (sum float64) {
	for _, i := range items {
		sum += i.cost(p)
	}
	return sum
}

func (p pair) terms() (list []Term) {
	for _, i := range items {
		if v := i.cost(p); v != 0 || i.name == "guests" {
			list = append(list, Term{Name: i.name, Value: v, Reason: i.why(p)})
		}
	}
	return list
}

// memoryUsed of the host with this guest, from 0 to 1; 0 where the memory is not known.
func (p pair) memoryUsed() float64 {
	if p.h.MemoryMiB <= 0 {
		return 0
	}
	return float64(p.h.MemoryMiB-p.freeMiB()+p.g.MemoryMiB) / float64(p.h.MemoryMiB)
}

// healthCost counts hosts of unknown health only where another one's is known.
func (p pair) healthCost() float64 {
	switch p.h.Health.State {
	case OK:
		return 0
	case Degraded:
		return costDegraded
	case Failing:
		return costFailing
	}
	return count(costUnknown, p.anyOK)
}

func count(cost float64, applies bool) float64 {
	if applies {
		return cost
	}
	return 0
}

func reasons(list []Candidate) string {
	text := ""
	for i, c := range list {
		text += map[bool]string{true: ": ", false: "; "}[i == 0] + c.Host + ": " + c.RuledOut
	}
	return text
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
