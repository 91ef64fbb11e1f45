package plan

import (
	"fmt"
)

// Advice is the planner's full report: the state of the servers, the proposals, and the guests that cannot move.
type Advice struct {
	// Situation is the situation of the first proposal, or Nothing if there is no proposal.
	Situation Situation    `json:"situation"`
	Hosts     []HostAdvice `json:"hosts"`
	// Proposals are sorted by urgency, most urgent first. Each lists the hosts that were considered.
	Proposals []Choice `json:"proposals"`
	// Stay lists the guests that cannot leave a draining or failing host.
	Stay []Stay `json:"stay"`
	// Measuring is true if the loads do not reflect the last move yet, so that no move for load is proposed.
	Measuring bool `json:"measuring,omitempty"`
}

// Nothing is the Situation in which the planner has no proposal.
const Nothing Situation = "nothing"

// HostAdvice is the state of one server as seen by the leader.
type HostAdvice struct {
	Host        string      `json:"host"`
	Service     Service     `json:"service"`
	Sleep       Sleep       `json:"sleep,omitempty"`
	Health      HealthState `json:"health"`
	Findings    []Finding   `json:"findings,omitempty"`
	Temperature string      `json:"temperature,omitempty"` // hot, cold, or "" for neither
	Guests      int         `json:"guests"`
	// BusyPercent is the higher of CPU and link utilization. MemoryPercent is the share of guest memory in use.
	BusyPercent   int `json:"busy_percent"`
	MemoryPercent int `json:"memory_percent"`
}

// Choice is a proposal together with the hosts that were considered for it.
type Choice struct {
	Proposal
	Candidates []Candidate `json:"candidates,omitempty"`
	// Prediction describes the expected blackout and traffic of the move.
	Prediction string `json:"prediction,omitempty"`
}

// Stay describes a guest that cannot leave its host, and the reason.
type Stay struct {
	Guest  string `json:"guest"`
	Host   string `json:"host"`
	Reason string `json:"reason"`
	// Transient is true if the obstacle will clear without operator action.
	Transient bool `json:"transient,omitempty"`
}

// AdviceFor returns the proposals of Next together with the reasoning behind them.
func AdviceFor(f Facts) Advice {
	s := newSite(&f)
	a := Advice{Situation: Nothing, Hosts: []HostAdvice{}, Proposals: []Choice{}, Stay: []Stay{}}
	a.Measuring = s.unsettled()
	for _, p := range Next(f) {
		c := Choice{Proposal: p}
		if g := s.guests[p.Guest]; g != nil {
			c.Candidates = s.choose(g).Candidates
			if g.Owner != "" {
				c.Prediction = g.prediction()
			}
		}
		a.Proposals = append(a.Proposals, c)
	}
	if len(a.Proposals) > 0 {
		a.Situation = a.Proposals[0].Situation
	}
	for i := range s.Hosts {
		h := s.places[s.Hosts[i].Name]
		if !h.Server {
			continue
		}
		line := HostAdvice{Host: h.Name, Service: h.Service, Sleep: h.Sleep, Health: h.Health.State,
			Findings: h.Health.Findings, Temperature: h.Temperature(), Guests: h.guests,
			BusyPercent: int(100*h.busy(Load{}) + 0.5), MemoryPercent: int(100*h.memoryShare(0) + 0.5)}
		if line.Health == "" || !h.Contact { // the last report of a lost host is outdated
			line.Health, line.Findings = Unknown, nil
		}
		a.Hosts = append(a.Hosts, line)
		a.Stay = append(a.Stay, s.staysOn(h)...)
	}
	return a
}

// staysOn returns the guests that cannot leave h, if h is draining or failing.
func (s *site) staysOn(h *place) (list []Stay) {
	failing := h.Service == InService && h.Health.State == Failing
	if h.Service != Draining && !failing {
		return nil
	}
	common := ""
	if failing {
		common = s.commonFault(h)
	}
	for _, g := range s.on[h.Name] {
		stay := Stay{Guest: g.Name, Host: h.Name}
		stay.Reason = fmt.Sprintf("every server reports %s, so the fault affects the entire site and no move helps",
			common)
		if common == "" {
			stay.Reason, stay.Transient = s.choose(g).Stays(false)
		}
		if stay.Reason != "" {
			list = append(list, stay)
		}
	}
	return list
}

// Stays returns the reason why the guest cannot leave its host, or "" if it can. transient is true if the obstacle
// will clear without operator action. If requested is true, Stays ignores the reasons that a user's request overrides.
func (e Explanation) Stays(requested bool) (why string, transient bool) {
	for _, r := range e.Blockers {
		if requested && r.Overridable {
			continue
		}
		if !r.Transient {
			return r.Text, false
		}
		why, transient = r.Text, true
	}
	if e.To == "" {
		return e.Reason, false
	}
	return why, transient
}
