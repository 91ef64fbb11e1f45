package annunciator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// Delays turns the fault conditions on one host into alarms. The alarm catalogue defines how long a condition must last
// before its alarm is raised (on delay), and be absent before it is cleared (off delay). A latched alarm, which
// outlasts its condition, is kept until it is saved in the cluster state. The zero value has no alarms. Methods never
// modify the receiver.
type Delays struct {
	timers map[replicated.AlarmKey]timer
}

// timer tracks one fault condition, to decide when its alarm is raised or cleared.
type timer struct {
	alarm   api.Alarm
	present bool      // the condition exists now
	changed time.Time // when present last changed
	raised  bool      // the condition has lasted long enough to raise its alarm
	unsaved bool      // the alarm is latched, and the cluster state does not have it yet
}

// Update returns the alarm state at time now, given the complete list of current fault conditions. Conditions with the
// same id and subject are merged. A new condition starts at now, unless its SinceMs is set, and keeps that start time
// until its alarm is cleared.
func (d Delays) Update(now time.Time, conditions []api.Alarm) Delays {
	present := map[replicated.AlarmKey]api.Alarm{}
	for _, a := range conditions {
		if first, duplicate := present[a.Key()]; duplicate {
			a.Text, a.Priority = first.Text+"; "+a.Text, higher(first.Priority, a.Priority)
		}
		present[a.Key()] = a
	}
	next := Delays{map[replicated.AlarmKey]timer{}}
	for key, t := range d.timers {
		t = t.at(now)
		if _, still := present[key]; t.present && !still {
			t.present, t.changed = false, now
		}
		if t = t.at(now); t.present || t.raised || t.unsaved {
			next.timers[key] = t
		}
	}
	for key, a := range present {
		t := next.timers[key]
		if t.present || t.raised {
			a.SinceMs = t.alarm.SinceMs
		}
		if !t.present {
			t.present, t.changed = true, now
		}
		a.SinceMs = cmp.Or(a.SinceMs, now.UnixMilli())
		t.alarm = a
		next.timers[key] = t.at(now)
	}
	return next
}

// at returns a copy of t in which the alarm is raised or cleared if the configured delay has elapsed by now.
func (t timer) at(now time.Time) timer {
	kind, elapsed := t.alarm.ID.Type(), now.Sub(t.changed)
	switch {
	case t.present && !t.raised && elapsed >= t.alarm.OnDelay():
		t.raised, t.unsaved = true, kind.Latched
	case !t.present && elapsed >= kind.Off:
		t.raised = false
	}
	return t
}

// Alarms returns the alarms as of the last Update, highest priority first. The Latched field is set in the alarms that
// must still be saved in the cluster state. The result is never nil.
func (d Delays) Alarms() []api.Alarm {
	list := []api.Alarm{}
	for _, t := range d.timers {
		if t.raised || t.unsaved {
			t.alarm.Latched, t.alarm.Clearing = t.unsaved, !t.present && !t.unsaved
			list = append(list, t.alarm)
		}
	}
	slices.SortFunc(list, compare)
	return list
}

// Saved returns the delays with alarm a noted as saved in the cluster state. a must be an element of Alarms.
func (d Delays) Saved(a api.Alarm) Delays {
	d.timers = maps.Clone(d.timers)
	if t, ok := d.timers[a.Key()]; ok && t.alarm.SinceMs == a.SinceMs {
		t.unsaved = false
		d.timers[a.Key()] = t
	}
	return d
}

// compare sorts alarms by priority, id and subject.
func compare(a, b api.Alarm) int {
	return cmp.Or(cmp.Compare(rank(a.Priority), rank(b.Priority)), cmp.Compare(a.ID, b.ID),
		cmp.Compare(a.Subject.String(), b.Subject.String()))
}

// rank returns the index of p in api.Priorities. An unknown priority ranks first.
func rank(p api.Priority) int { return max(0, slices.Index(api.Priorities, p)) }

// higher returns the more urgent of two alarm priorities.
func higher(a, b api.Priority) api.Priority { return api.Priorities[min(rank(a), rank(b))] }
