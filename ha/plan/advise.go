package plan

import (
	"fmt"
	"slices"
	"strings"
)

// Advice is the whole picture: what the leader sees, what it would do, and who could not be
// helped.
type Advice struct {
	// Situation is that of the first proposal, "nothing" when there is none.
	Situation Situation    `json:"situation"`
	Hosts     []HostAdvice `json:"hosts"`
	// Proposals are the most urgent first, each with the hosts that were looked at.
	Proposals []Choice `json:"proposals"`
	// Stay lists guests of a drained or failing host that do not leave it, and Stranded the
	// guests that would not, if their host had to be emptied.
	Stay     []Stay `json:"stay"`
	Stranded []Stay `json:"stranded"`
}

// Nothing is to be done.
const Nothing Situation = "nothing"

// HostAdvice is one server as the leader sees it.
type HostAdvice struct {
	Host        string      `json:"host"`
	Service     string      `json:"service"` // "" in service
	Sleep       string      `json:"sleep,omitempty"`
	Health      HealthState `json:"health"`
	Findings    []Finding   `json:"findings,omitempty"`
	Temperature string      `json:"temperature,omitempty"` // hot, cold, or "" for neither
	Guests      int         `json:"guests"`
	// BusyPercent of the busiest of CPUs and links, and MemoryPercent that guests have.
	BusyPercent   int `json:"busy_percent"`
	MemoryPercent int `json:"memory_percent"`
}

// Choice is a proposal with the hosts that were looked at for it.
type Choice struct {
	Proposal
	Candidates []Candidate `json:"candidates,omitempty"`
	// Prediction says what the move would cost.
	Prediction string `json:"prediction,omitempty"`
}

// Stay is a guest that does not leave its host, and why.
type Stay struct {
	Guest  string `json:"guest"`
	Host   string `json:"host"`
	Reason string `json:"reason"`
	// Transient: what is in its way ends by itself.
	Transient bool     `json:"transient,omitempty"`
	Help      []string `json:"help,omitempty"`
}

// AdviceFor says what Next would do, with all that led to it.
func AdviceFor(f Facts) Advice {
	s := newSite(&f)
	a := Advice{Situation: Nothing, Hosts: []HostAdvice{}, Proposals: []Choice{}, Stay: []Stay{}, Stranded: []Stay{}}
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
		line := HostAdvice{Host: h.Name, Service: h.Service, Sleep: h.Sleep, Health: h.Health.State, Findings: h.Health.Findings, Temperature: h.Temperature(), Guests: h.guests,
			BusyPercent: int(100*h.busy(Load{}) + 0.5), MemoryPercent: int(100*h.memoryShare(0) + 0.5)}
		if line.Health == "" {
			line.Health = Unknown
		}
		a.Hosts = append(a.Hosts, line)
		a.Stay = append(a.Stay, s.staysOn(h)...)
	}
	for _, g := range s.stranded() {
		if !slices.ContainsFunc(a.Stay, func(o Stay) bool { return o.Guest == g.Guest }) {
			a.Stranded = append(a.Stranded, g)
		}
	}
	return a
}

// staysOn lists the guests that a host which has to be emptied keeps.
func (s *site) staysOn(h *place) (list []Stay) {
	failing := h.Service == "" && h.Health.State == Failing
	if h.Service != "draining" && !failing {
		return nil
	}
	common := ""
	if failing {
		common = s.commonFault(h)
	}
	for _, g := range s.on[h.Name] {
		stay := Stay{Guest: g.Name, Host: h.Name, Reason: fmt.Sprintf("every server reports %s: that is the site's fault and not one host's, and no move helps", common)}
		if common == "" {
			stay.Reason, stay.Transient = s.choose(g).Stays(false)
		}
		if stay.Reason != "" {
			list = append(list, stay)
		}
	}
	return list
}

// Stays says why the guest does not leave its host, "" when it does. passes: what is in its
// way ends by itself. ordered: a person orders it now, which overrules some reasons.
func (e Explanation) Stays(ordered bool) (why string, passes bool) {
	for _, r := range e.Blockers {
		if ordered && r.Overridable {
			continue
		}
		if !r.Transient {
			return r.Text, false
		}
		why, passes = r.Text, true
	}
	if e.To == "" {
		return e.Reason, false
	}
	return why, passes
}

// lasting are the rules whose reasons do not pass while the site is as it is.
var lasting = map[string]bool{partnerThere: true, "insufficient-resources": true}

// stranded guests have nowhere to go, however well the other hosts are.
func (s *site) stranded() (list []Stay) {
	for i := range s.Guests {
		g := &s.Guests[i]
		if !g.Settled {
			continue
		}
		if why, help, nowhere := s.nowhere(g); nowhere {
			list = append(list, Stay{Guest: g.Name, Host: g.Owner, Reason: why, Help: help})
		}
	}
	return list
}

func (s *site) nowhere(g *Guest) (why string, help []string, nowhere bool) {
	var whys []string
	for i := range s.Hosts {
		p := pair{s, g, s.places[s.Hosts[i].Name]}
		if p.h.Name == g.Owner || !p.h.Server || p.h.Service == "removed" {
			continue
		}
		text := ""
		for _, r := range hostRules {
			if lasting[r.name] && r.holds(p) && !(r.name == partnerThere && s.Automation.PartnersMayShare) {
				reason := r.says(p)
				text, help = reason.Text, append(help, reason.Help)
				break
			}
		}
		if text == "" {
			text = p.refuses()
		}
		if text == "" {
			return "", nil, false
		}
		whys = append(whys, p.h.Name+": "+text)
	}
	return strings.Join(whys, "; "), help, true
}

// Stranded says of each guest that it affects why it would stay on its host if that were
// drained or failing: people should know before.
func Stranded(f Facts) []Stay { return newSite(&f).stranded() }
