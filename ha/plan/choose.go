package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The weights that add up to the cost of placing a guest on a host. The package comment explains their ranking.
const (
	costUnfit        = 40_000 // the guest failed to start on the host
	costLacking      = 20_000 // the host reports that it lacks something for the guest
	costFailing      = 10_000
	costRefuses      = 5_000 // the host's daemon would refuse the move
	costShared       = 3_000 // another guest of the same redundancy group runs on the host
	costDegraded     = 1_000
	costNoStandby    = 600 // a move would have to copy the guest's memory, which another host already has
	costDiskCopy     = 500 // a move would have to copy the guest's local disks
	costNotPreferred = 100
	costUnknown      = 40 // the host's health is unknown
	costRecentMove   = 30 // per recent move of this guest away from the host
	costMemoryFull   = 20 // scaled by the fraction of the host's guest memory that would be in use
	costPerGuest     = 5
)

// Term is one named component of a cost or a limit.
type Term struct {
	Name   string  `json:"name"`
	Value  float64 `json:"value"`
	Unit   string  `json:"unit,omitempty"`
	Reason string  `json:"reason"`
}

// Candidate is a possible destination host, with its cost or the reasons that exclude it.
type Candidate struct {
	Host string `json:"host"`
	// RuledOut is the text of the first blocker, or "" if the host is eligible.
	RuledOut string   `json:"ruled_out,omitempty"`
	Blockers []Reason `json:"blockers,omitempty"`
	Cost     float64  `json:"cost"`
	Terms    []Term   `json:"terms,omitempty"`
}

// Explanation is a placement decision with its reasons. To is "" if every host is excluded.
type Explanation struct {
	Guest      string      `json:"guest"`
	From       string      `json:"from,omitempty"`
	To         string      `json:"to,omitempty"`
	Reason     string      `json:"reason"`
	Candidates []Candidate `json:"candidates"`
	// Failover is the guest's failover policy in force, and FailoverReason is why it has that policy.
	Failover       Failover `json:"failover,omitempty"`
	FailoverReason string   `json:"failover_reason,omitempty"`
	// Blockers are the reasons why the guest cannot move to any host now.
	Blockers []Reason `json:"blockers,omitempty"`
	// Terms are values that do not depend on the destination, such as the remaining failover delay.
	Terms []Term `json:"terms,omitempty"`
}

// Against returns the reasons why the guest cannot go to the given host.
func (e Explanation) Against(host string) []Reason {
	list := slices.Clone(e.Blockers)
	for _, c := range e.Candidates {
		if c.Host == host {
			list = append(list, c.Blockers...)
		}
	}
	return list
}

// Choose picks a destination for g. g may differ from the guest's entry in f. If g has no owner, Choose picks a host
// to start it on.
func Choose(f Facts, g Guest) Explanation { return newSite(&f).choose(&g) }

func (s *site) choose(g *Guest) Explanation {
	e := Explanation{Guest: g.Name, From: g.Owner, Blockers: pair{s, g, nil}.reasons(guestRules)}
	if g.Owner != "" {
		e.Terms = append(e.Terms, Term{
			Name:   "pause",
			Value:  float64(g.expectedCost().PauseMs),
			Unit:   "ms",
			Reason: g.prediction(),
		})
	}
	for i := range s.Hosts {
		p := pair{s, g, s.places[s.Hosts[i].Name]}
		c := Candidate{Host: p.h.Name, Blockers: p.exclusions()}
		if len(c.Blockers) > 0 {
			c.RuledOut = c.Blockers[0].Text
		} else {
			c.Cost, c.Terms = p.cost(), p.terms()
		}
		e.Candidates = append(e.Candidates, c)
	}
	slices.SortFunc(e.Candidates, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(btoi(a.RuledOut != ""), btoi(b.RuledOut != "")), cmp.Compare(a.Cost, b.Cost),
			cmp.Compare(a.Host, b.Host))
	})
	if len(e.Candidates) == 0 || e.Candidates[0].RuledOut != "" {
		e.Reason = s.noDestination(g, e.Candidates)
		return e
	}
	e.To = e.Candidates[0].Host
	e.Reason = fmt.Sprintf("host %s is the best choice", e.To)
	if partner := (pair{s, g, s.places[e.To]}).partner(); partner != nil {
		e.Reason = fmt.Sprintf("no other server can take it, so it shares host %s with its partner %s",
			e.To, partner.Name)
	}
	if f := (pair{s, g, s.places[e.To]}).fit(); f.Blocked(Lacking) {
		e.Reason = fmt.Sprintf("no other server can take it, so host %s is tried although it reports: %s",
			e.To, f.Missing)
	}
	return e
}

// item is one term of a host's cost, together with its explanation.
type item struct {
	name string
	cost func(pair) float64
	why  func(pair) string
}

var items = []item{
	{"guests", func(p pair) float64 { return costPerGuest * float64(p.others()) },
		func(p pair) string { return fmt.Sprintf("%d there already", p.others()) }},
	{"memory", func(p pair) float64 { return costMemoryFull * p.memoryUsed() },
		func(p pair) string { return fmt.Sprintf("%.0f %% used with this guest", 100*p.memoryUsed()) }},
	{"preference",
		func(p pair) float64 { return count(costNotPreferred, p.g.Preferred != "" && p.g.Preferred != p.h.Name) },
		func(p pair) string { return "the configuration prefers host " + p.g.Preferred }},
	{"unfit", func(p pair) float64 { return count(costUnfit, slices.Contains(p.g.Unfit, p.h.Name)) },
		func(p pair) string { return "the guest could not be started there: see `bumpless history`" }},
	{"missing", func(p pair) float64 { return count(costLacking, p.fit().Blocked(Lacking)) },
		func(p pair) string { return "the start would fail: " + p.fit().Missing }},
	{"preflight", func(p pair) float64 { return count(costRefuses, p.refuses() != "") },
		func(p pair) string { return "the move would be refused: " + p.refuses() }},
	{"partner", func(p pair) float64 { return count(costShared, p.partner() != nil) },
		func(p pair) string { return "the guest would share the host with its partner " + p.partner().Name }},
	{"disk", func(p pair) float64 {
		return count(costDiskCopy, (p.g.ReplicaHost != "" || p.g.Unproved) && !p.g.mirrorsTo(p.h.Name))
	}, func(pair) string { return "it has no replica of the guest's disks, but another host has" }},
	{"standby", func(p pair) float64 {
		return count(costNoStandby, p.runs() && p.g.StandbyHost != "" && p.g.StandbyHost != p.h.Name)
	}, func(p pair) string { return "the guest's standby is on host " + p.g.StandbyHost }},
	{"ping-pong", func(p pair) float64 { return costRecentMove * float64(p.departures[[2]string{p.g.Name, p.h.Name}]) },
		func(p pair) string {
			return fmt.Sprintf("the guest recently left this host %d times",
				p.departures[[2]string{p.g.Name, p.h.Name}])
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

// memoryUsed returns the fraction (0 to 1) of the host's guest memory in use with this guest, or 0 if it is unknown.
func (p pair) memoryUsed() float64 {
	if p.h.MemoryMiB <= 0 {
		return 0
	}
	return float64(p.fit().UsedMiB+p.g.MemoryMiB) / float64(p.h.MemoryMiB)
}

// healthCost returns the cost of the host's health. Unknown health costs extra only if some host is known healthy.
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

// noDestination explains to an operator why none of the candidates can take g. It lists the other servers only.
func (s *site) noDestination(g *Guest, candidates []Candidate) string {
	verb := "start"
	if g.Owner != "" {
		verb = "move"
	}
	var reasons []string
	var last pair
	var lastRule string
	for _, c := range candidates {
		if h := s.places[c.Host]; h.Server && c.Host != g.Owner {
			reasons = append(reasons, c.Host+": "+c.RuledOut)
			last, lastRule = pair{s, g, h}, c.Blockers[0].Name
		}
	}
	text := strings.Join(reasons, "; ")
	switch {
	case len(reasons) == 0:
		text = "no other server exists"
	case len(reasons) == 1 && lastRule == partnerThere && g.Owner != "":
		text = "its partner " + last.partner().Name + " runs on the only other server, " +
			"and automation.share_host is never"
	}
	return fmt.Sprintf("cannot %s %s: %s", verb, g.Name, text)
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
