package recorder

import (
	"fmt"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

// AlarmsOf returns the alarms to raise for a record: for a drill that did not pass, and for a move whose
// measured blackout exceeded the budget.
func AlarmsOf(r audit.Record) (alarms []api.Alarm) {
	switch r.Kind {
	case audit.Drill:
		if r.Verdict != audit.Passed {
			alarms = append(alarms, api.NewAlarm(api.AlarmDrillFailed, api.Subject{Component: r.Drill},
				fmt.Sprintf("drill %s: %s; see record %s: %s", r.Drill, r.Verdict, r.ID, r.VerdictReason)))
		}
	case audit.Move, audit.Evacuation:
		for _, l := range r.Limits {
			if l.Metric == audit.Blackout && l.Verdict == audit.Failed && movedGuest(r) {
				alarms = append(alarms, api.NewAlarm(api.AlarmMoveOverBudget, api.Subject{Guest: l.Guest},
					fmt.Sprintf("%s; see record %s", l, r.ID)))
			}
		}
	}
	return alarms
}
