package daemon

import (
	"time"

	"bumpless/appliance/config"
	"bumpless/ha/plan"
)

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
