package plan

import (
	"fmt"
	"slices"
)

// Text returns the explanation as one line for an operator.
func (e Explanation) Text() string {
	text := e.Reason
	if e.To != "" {
		text += others(e.Candidates, e.To, e.From)
	}
	for _, r := range e.Blockers {
		text += "; " + r.String()
	}
	for _, t := range e.Terms {
		text += "; " + t.Reason
	}
	return text
}

// Lines returns the advice as text for an operator: the servers, the proposals, and the guests that cannot move.
func (a Advice) Lines() (list []string) {
	add := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	for _, h := range a.Hosts {
		add("host %s: %s", h.Host, h.text())
	}
	if len(a.Proposals) == 0 && a.Measuring {
		add("a move has just ended, and the load is being measured again; no guest moves for load until then")
	} else if len(a.Proposals) == 0 {
		add("no guest needs to move now")
	}
	for _, p := range a.Proposals {
		text := p.Proposal.text() + others(p.Candidates, p.From, p.To)
		if p.Prediction != "" {
			text += "; " + p.Prediction
		}
		add("%s", text)
	}
	for _, s := range a.Stay {
		add("guest %s stays on host %s: %s", s.Guest, s.Host, s.Reason)
	}
	return list
}

func (h HostAdvice) text() string {
	text := Health{h.Health, h.Findings}.String()
	if h.Health == Unknown {
		text = "health unknown"
	}
	if h.Sleep == Asleep {
		return "switched off to save power"
	}
	if h.Service != InService {
		text = string(h.Service) + ", " + text
	}
	guests := fmt.Sprintf("%d guests", h.Guests)
	if h.Guests == 1 {
		guests = "1 guest"
	}
	text += fmt.Sprintf("; %s using %d %% of the guest memory", guests, h.MemoryPercent)
	if h.BusyPercent > 0 {
		text += fmt.Sprintf(", load %d %%", h.BusyPercent)
	}
	if h.Temperature == "hot" {
		text += ", overloaded"
	}
	return text
}

func (p Proposal) text() string {
	who := map[Mode]string{Act: "the leader ", Advise: "`bumpless balance` "}[p.Mode]
	switch {
	case p.Situation == Wake:
		return fmt.Sprintf("%sswitches host %s on again: %s", who, p.From, p.Reason)
	case p.Guest == "":
		return fmt.Sprintf("%sempties host %s: %s", who, p.From, p.Reason)
	case p.From == "":
		return fmt.Sprintf("%sstarts guest %s on host %s: %s", who, p.Guest, p.To, p.Reason)
	}
	return fmt.Sprintf("%smoves guest %s from host %s to host %s: %s", who, p.Guest, p.From, p.To, p.Reason)
}

// others lists the candidates, except those in omitted, each with any reason that excludes it.
func others(list []Candidate, omitted ...string) string {
	text := ""
	for _, o := range list {
		switch {
		case slices.Contains(omitted, o.Host):
			continue
		case o.RuledOut != "":
			text += fmt.Sprintf("; %s: %s", o.Host, o.RuledOut)
		default:
			text += fmt.Sprintf("; %s could take it too", o.Host)
		}
	}
	if text == "" {
		return ""
	}
	return " (" + text[2:] + ")"
}
