package move

import (
	"fmt"
	"time"

	"bumpless/migrate/gatewayapi"
)

// keepResumeLatency of the budget: what the destination says, or the source's own where the
// destination says nothing (as an earlier release does).
func (s *source) keepResumeLatency(said int) error {
	if said > 0 {
		s.cfg.ResumeLatencyMs = said
	}
	s.result.ResumeLatencyMs = s.cfg.ResumeLatencyMs
	if err := gatewayapi.CheckResumeLatency(s.cfg.Peer, s.cfg.BudgetMs, s.cfg.MarginMs, s.cfg.ResumeLatencyMs); err != nil {
		return err
	}
	return gatewayapi.CheckFixed(s.cfg.BudgetMs, s.cfg.MarginMs, s.cfg.ResumeLatencyMs, s.cfg.FixedMs)
}

// stopLimit is how long the guest may be stopped until COMMIT; switchover.go enforces it.
func (s *source) stopLimit() time.Duration {
	return time.Duration(s.cfg.BudgetMs-s.cfg.MarginMs-s.cfg.ResumeLatencyMs) * time.Millisecond
}

// stopLimitText says it, for whoever missed it.
func (s *source) stopLimitText() string {
	text := fmt.Sprintf("the budget of %d ms less the margin of %d ms", s.cfg.BudgetMs, s.cfg.MarginMs)
	if s.cfg.ResumeLatencyMs > 0 {
		text += fmt.Sprintf(" and %d ms resume latency", s.cfg.ResumeLatencyMs)
	}
	return text
}
