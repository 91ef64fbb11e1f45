package agent

import (
	"slices"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// HealthObserved delivers this host's measured health. The daemon may send it at any rate. The text of a finding must
// name the component and its threshold, and must omit values that change with every poll.
type HealthObserved struct{ plan.Health }

func (HealthObserved) event() {}

// healthReportInterval is the minimum interval between two health reports, unless the health has become worse.
const healthReportInterval = 20 * time.Second

// healthObserved stores the most severe findings in a stable sequence, clipped to the limits of the cluster state.
func (s *step) healthObserved(e HealthObserved) {
	if e.State == "" {
		e.State = plan.Unknown
	}
	s.local.health = plan.Health{State: e.State, Findings: e.Health.MostSevere(replicated.MaxFindings)}
	for i := range s.local.health.Findings {
		f := &s.local.health.Findings[i]
		for _, name := range []*string{&f.Source, &f.Cause, &f.Rule, &f.Component} {
			*name = replicated.ClipTo(replicated.MaxName, *name)
		}
		f.Text = replicated.ClipTo(replicated.MaxFindingText, f.Text)
	}
}

// reportHealth proposes a change of this host's health. It reports a worse state immediately and rate-limits all other
// changes, so that a host with flapping health does not fill the Raft log.
func (s *step) reportHealth() {
	h, known := s.state.Hosts[s.cfg.Self]
	mine := s.local.health
	if !known || mine.State == "" {
		return
	}
	if h.Health.State == mine.State && slices.Equal(h.Health.Findings, mine.Findings) {
		return
	}
	if !mine.State.WorseThan(h.Health.State) && s.now-s.local.healthReportedAt < healthReportInterval {
		return
	}
	report := replicated.ReportHealth{Host: s.cfg.Self, Health: mine}
	if s.propose("health/"+s.cfg.Self+"/"+string(mine.State), replicated.Command{ReportHealth: &report}) {
		s.local.healthReportedAt = s.now
	}
}
