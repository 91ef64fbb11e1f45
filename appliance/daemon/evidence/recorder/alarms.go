package recorder

import (
	"fmt"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
)

// AlarmsOf returns the alarms to raise for a record: for a drill that did not pass, and for a move whose
// measured blackout exceeded the budget.
func AlarmsOf(r evidence.Record) (alarms []api.Alarm) {
	switch r.Kind {
	case evidence.Drill:
		if r.Verdict != evidence.Passed {
			alarms = append(alarms, api.NewAlarm(api.AlarmDrillFailed, api.Subject{Component: r.Drill},
				fmt.Sprintf("drill %s: %s; see record %s: %s", r.Drill, r.Verdict, r.ID, r.VerdictReason)))
		}
	case evidence.Move, evidence.Evacuation:
		for _, l := range r.Limits {
			if l.Metric == evidence.Blackout && l.Verdict == evidence.Failed && movedGuest(r) {
				alarms = append(alarms, api.NewAlarm(api.AlarmMoveOverBudget, api.Subject{Guest: l.Guest},
					fmt.Sprintf("%s; see record %s", l, r.ID)))
			}
		}
	}
	return alarms
}
