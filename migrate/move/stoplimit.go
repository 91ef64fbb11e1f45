package move

import (
	"cmp"
	"fmt"
	"time"

	"bumpless/migrate/migratorapi"
)

// reserveResumeLatency subtracts from the downtime budget the time that the guest needs after its resume to send its
// first network frame. If the destination has reported no value for that time, the configured value applies.
func (s *source) reserveResumeLatency() {
	s.cfg.ResumeLatencyMs = cmp.Or(s.remote.resumeLatencyMs, s.cfg.ResumeLatencyMs)
	s.result.ResumeLatencyMs = s.cfg.ResumeLatencyMs
}

// checkBudget refuses the move if too little of the downtime budget remains for the stop.
func (s *source) checkBudget() error {
	err := migratorapi.CheckResumeLatency(s.cfg.Guest, s.cfg.Peer, s.cfg.BudgetMs, s.cfg.MarginMs,
		s.cfg.ResumeLatencyMs)
	if err != nil {
		return err
	}
	return migratorapi.CheckFixed(s.cfg.Guest, s.cfg.BudgetMs, s.cfg.MarginMs, s.cfg.ResumeLatencyMs, s.cfg.FixedMs)
}

// stopLimit returns how long the guest may be stopped before the move must either commit or roll back. switchover.go
// enforces the limit.
func (s *source) stopLimit() time.Duration {
	return time.Duration(s.cfg.BudgetMs-s.cfg.MarginMs-s.cfg.ResumeLatencyMs) * time.Millisecond
}

// stopLimitText describes the stop limit for the error message of a missed deadline.
func (s *source) stopLimitText() string {
	text := fmt.Sprintf("the budget of %d ms less the margin of %d ms", s.cfg.BudgetMs, s.cfg.MarginMs)
	if s.cfg.ResumeLatencyMs > 0 {
		text += fmt.Sprintf(" and %d ms resume latency", s.cfg.ResumeLatencyMs)
	}
	return text
}
