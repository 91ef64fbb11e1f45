package agent

import (
	"slices"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// HealthObserved brings what this host has measured of itself; it may come as often as one
// likes. A finding's text names the component and its threshold, and leaves out a value that
// changes from one look to the next.
type HealthObserved struct{ plan.Health }

func (HealthObserved) event() {}

// healthPause is the least time between two reports of a host, unless the second is graver.
const healthPause = 20 * time.Second

// healthObserved keeps what the log can take of it: the gravest findings, in an order that
// does not change from look to look.
func (s *step) healthObserved(e HealthObserved) {
	if e.State == "" {
		e.State = plan.Unknown
	}
	s.local.health = plan.Health{State: e.State, Findings: e.Health.Gravest(replicated.MaxFindings)}
	for i := range s.local.health.Findings {
		f := &s.local.health.Findings[i]
		f.Source, f.Cause, f.Text = replicated.ClipTo(replicated.MaxName, f.Source), replicated.ClipTo(replicated.MaxName, f.Cause), replicated.ClipTo(replicated.MaxFindingText, f.Text)
		f.Rule, f.Component = replicated.ClipTo(replicated.MaxName, f.Rule), replicated.ClipTo(replicated.MaxName, f.Component)
	}
}

// sayHealth tells the log of a change: at once of a graver state, of all else after a pause, so
// that a host whose health comes and goes does not fill the log.
func (s *step) sayHealth() {
	h, known := s.state.Hosts[s.cfg.Self]
	mine := s.local.health
	if !known || mine.State == "" {
		return
	}
	if h.Health.State == mine.State && slices.Equal(h.Health.Findings, mine.Findings) {
		return
	}
	if !mine.State.Graver(h.Health.State) && s.now-s.local.healthSaid < healthPause {
		return
	}
	if s.propose("health/"+s.cfg.Self+"/"+string(mine.State), replicated.Command{ReportHealth: &replicated.ReportHealth{Host: s.cfg.Self, Health: mine}}) {
		s.local.healthSaid = s.now
	}
}
