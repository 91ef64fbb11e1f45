package daemon

import (
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/plan"
)

// ExplainFailoverDelay explains how the site's failover delay is composed. The error lists each timing constraint that
// the configuration violates. Run performs the same check.
func ExplainFailoverDelay(s config.Site) (string, error) {
	t := s.Timing.Agent()
	return t.ExplainFailoverDelay(), t.Validate()
}

// FailoverDelayS returns the site's failover delay in seconds.
func FailoverDelayS(s config.Site) float64 {
	return s.Timing.Agent().FailoverDelay().Seconds()
}

// automation converts the automation settings to the planner's form.
func automation(a config.Automation) plan.Automation {
	modes := map[plan.Situation]plan.Mode{}
	for situation, mode := range a.Modes() {
		modes[plan.Situation(situation)] = plan.Mode(mode)
	}
	return plan.Automation{
		Modes:        modes,
		RestoreAfter: time.Duration(a.RestoreAfterS) * time.Second,
		LoadLasts:    time.Duration(a.SustainedLoadS) * time.Second,
	}
}
