package annunciator

import (
	"testing"
	"time"

	"bumpless/appliance/api"
)

func TestDelays(t *testing.T) {
	type step struct {
		atS     int64
		present bool
		sinceS  int64 // expected start time of the alarm in seconds; 0 if no alarm is expected
	}
	for id, steps := range map[api.AlarmID][]step{
		// On 5 s.
		api.AlarmNoLeader: {
			{1, true, 0}, {4, false, 0}, {5, true, 0}, {9, true, 0}, {10, true, 5}, {11, false, 0}, {12, true, 0},
		},
		// Off 5 s.
		api.AlarmServiceFailed: {
			{1, true, 1}, {2, false, 1}, {6, true, 1}, {7, false, 1}, {11, false, 1}, {13, true, 13}, {14, false, 13},
			{19, false, 0},
		},
		// Latched, and never saved.
		api.AlarmGuestRunsTwice: {{1, true, 1}, {2, false, 1}, {999, false, 1}, {1000, true, 1000}},
	} {
		var d Delays
		for _, s := range steps {
			var conditions []api.Alarm
			if s.present {
				conditions = append(conditions, api.NewAlarm(id, api.Subject{}, ""))
			}
			d = d.Update(time.Unix(s.atS, 0), conditions)
			got := int64(0)
			for _, a := range d.Alarms() {
				got = a.SinceMs / 1000
			}
			if got != s.sinceS {
				t.Errorf("%s at %d s: the alarm stands since %d s; want %d", id, s.atS, got, s.sinceS)
			}
		}
	}
}

func TestLastingConditionIsLatchedOnce(t *testing.T) {
	twice := []api.Alarm{api.NewAlarm(api.AlarmGuestRunsTwice, api.Subject{Guest: "g"}, "")}
	d := Delays{}.Update(time.Unix(1, 0), twice)
	d = d.Saved(d.Alarms()[0]).Update(time.Unix(2, 0), twice)
	if got := d.Alarms(); len(got) != 1 || got[0].Latched {
		t.Errorf("Alarms() = %v; want one alarm that need not be saved again", got)
	}
	if got := d.Update(time.Unix(3, 0), nil).Alarms(); len(got) != 0 {
		t.Errorf("after the condition: Alarms() = %v; want none", got)
	}
}

func TestAlarmIsClearingDuringItsOffDelay(t *testing.T) {
	silent := []api.Alarm{api.NewAlarm(api.AlarmGuestSilent, api.Subject{Guest: "g"}, "")}
	var d Delays
	for i, conditions := range [][]api.Alarm{silent, nil, silent} {
		d = d.Update(time.UnixMilli(int64(100*i)), conditions)
		if got := d.Alarms(); len(got) != 1 || got[0].Clearing != (conditions == nil) {
			t.Errorf("with %d conditions: Alarms() = %+v; want it clearing only without", len(conditions), got)
		}
	}
}
