package daemon

import (
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/plan"
)

// FailoverDelay says what the site's waiting period consists of; the error
// lists each inequality of its times that does not hold. Run checks the same.
func WaitingPeriod(s config.Site) (string, error) {
	t := s.Timing.Agent()
	return t.ExplainFailoverDelay(), t.Validate()
}

// FailoverDelayS is the waiting period in seconds.
func WaitingPeriodS(s config.Site) float64 {
	return s.Timing.Agent().FailoverDelay().Seconds()
}

// automation of the site file in the form of plan.
func automation(a config.Automation) plan.Automation {
	modes := map[plan.Situation]plan.Mode{}
	for situation, mode := range a.Modes() {
		modes[plan.Situation(situation)] = plan.Mode(mode)
	}
	return plan.Automation{Modes: modes, RestoreAfter: time.Duration(a.RestoreAfterS) * time.Second, LoadLasts: time.Duration(a.SustainedLoadS) * time.Second, PartnersMayShare: a.PartnersMayShare}
}
