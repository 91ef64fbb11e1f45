package agent

import "bumpless/ha/plan"

// SettingsChanged replaces the fields of Config that have the same names. None of them lets a guest run:
// they select which requests the leader makes, and the replicated state still validates each one.
type SettingsChanged struct {
	Fences     bool
	Wakes      map[string]bool // must not be modified afterwards
	Automation plan.Automation
}

func (SettingsChanged) event() {}

func (s *step) settingsChanged(e SettingsChanged) {
	s.cfg.Fences, s.cfg.Wakes, s.cfg.Automation = e.Fences, e.Wakes, e.Automation
}
