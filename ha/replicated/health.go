package replicated

import (
	"fmt"
	"slices"

	"bumpless/ha/plan"
)

// Limits on the size of a host's health report.
const (
	MaxFindings    = 8
	MaxFindingText = 200 // bytes
)

// ReportHealth is a host's report of its own hardware health. Hosts report only changes.
type ReportHealth struct {
	Host string `json:"host"`
	plan.Health
}

func (s *State) reportHealth(c ReportHealth, by Requester) *Refusal {
	h, ok := s.Hosts[c.Host]
	if !ok {
		return UnknownHost(c.Host)
	}
	if !slices.Contains([]plan.HealthState{plan.OK, plan.Degraded, plan.Failing, plan.Unknown}, c.State) {
		return refuse(Malformed, "host %s reports the health %.40q: want ok, degraded, failing or unknown",
			c.Host, c.State)
	}
	if len(c.Findings) > MaxFindings {
		return refuse(Malformed, "host %s reports %d findings, at most %d are kept",
			c.Host, len(c.Findings), MaxFindings)
	}
	for _, f := range c.Findings {
		if len(f.Rule) > MaxName || len(f.Component) > MaxName {
			return refuse(Malformed, "host %s reports a finding whose rule or component is longer than %d bytes",
				c.Host, MaxName)
		}
		if len(f.Source)+len(f.Cause) > 2*MaxName || len(f.Text) > MaxFindingText {
			return refuse(Malformed,
				"host %s reports a finding with %d bytes of text and %d bytes of source and cause: the limits are %d and %d",
				c.Host, len(f.Text), len(f.Source)+len(f.Cause), MaxFindingText, 2*MaxName)
		}
	}
	if h.Health.State != c.State {
		s.Generation++
		s.note(by, Event{
			Kind:   EventHostHealth,
			Host:   c.Host,
			Health: c.State,
			Text:   fmt.Sprintf("the health of host %s is %s", c.Host, c.Health),
		})
	}
	h.Health = plan.Health{State: c.State, Findings: slices.Clone(c.Findings)}
	s.Hosts[c.Host] = h
	return nil
}

// noteConditions updates Host.ConditionIndex after a command that was applied to the state prev.
func (s *State) noteConditions(prev State) {
	for name, h := range s.Hosts {
		if was := prev.Hosts[name]; h.Service != was.Service || h.Health.State != was.Health.State {
			h.ConditionIndex = s.Index
			s.Hosts[name] = h
		}
	}
}
