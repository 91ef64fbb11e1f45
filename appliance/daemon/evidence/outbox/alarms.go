package outbox

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence/trail"
	"bumpless/appliance/frontend/feed"
	"bumpless/ha/replicated"
)

const (
	// alarmTrailBytes is the capacity of the trail of alarms. Half of it holds more than 2000 changes.
	alarmTrailBytes = 12 << 20
	// settleTime is how long after the daemon's start, and after the alarm's on delay, an alarm from before the start
	// may be missing without counting as cleared. The daemon needs that time to examine everything again.
	settleTime = 30 * time.Second
)

// standing is an alarm that was raised and not cleared. It outlasts its entries in the trail, so that a receiver learns
// of the alarm after any outage.
type standing struct {
	alarm        api.Alarm   // as last seen
	raised, last feed.Change // its newest raising, and its newest change
	seen         bool        // by this daemon
}

// enter adds a change of alarm a to the trail. o.mu must be held.
func (o *Outbox) enter(state feed.State, a api.Alarm) {
	a.Text = replicated.ClipTo(api.MaxAlarmText, a.Text)
	c := feed.Change{AtMs: time.Now().UnixMilli(), State: state, Alarm: a}
	a.Text = ""                // the details have it
	data, _ := json.Marshal(a) // an Alarm has only strings and numbers
	c.Number = o.Alarms.Import(trail.Entry{
		TimeMs: c.AtMs, Category: trail.Alarm, Action: actionPrefix + string(state), Result: trail.Done,
		User: o.trail.Host(), Role: replicated.RoleHost, Data: string(data),
		Details: map[string]string{
			"alarm": a.Key().String(), "guest": a.Subject.Guest, "priority": string(a.Priority), "text": c.Alarm.Text,
		},
	})
	o.apply(c)
}

const actionPrefix = "alarm/"

// changesIn returns the changes that enter has written. It skips other entries, whose numbers then form a gap.
func changesIn(lines []trail.Line) (list []feed.Change) {
	for _, l := range lines {
		c := feed.Change{Number: l.Number, AtMs: l.TimeMs, State: feed.State(strings.TrimPrefix(l.Action, actionPrefix))}
		if json.Unmarshal([]byte(l.Data), &c.Alarm) == nil {
			c.Alarm.Text = l.Details["text"]
			list = append(list, c)
		}
	}
	return list
}

// apply updates the standing alarms. o.mu must be held.
func (o *Outbox) apply(changes ...feed.Change) {
	for _, c := range changes {
		key := c.Alarm.Key()
		s := standing{alarm: c.Alarm, raised: o.standing[key].raised, last: c}
		if c.State == feed.Raised || s.raised.Number == 0 {
			s.raised = c
		}
		if o.standing[key] = s; c.State == feed.Cleared {
			delete(o.standing, key)
		}
	}
}

// standingChanges returns the changes that describe the standing alarms, oldest first, and the newest entry of the
// trail at that moment.
func (o *Outbox) standingChanges() (list []feed.Change, newest trail.Head) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.standing {
		list = append(list, s.raised, s.last)
	}
	slices.SortFunc(list, func(a, b feed.Change) int { return cmp.Compare(a.Number, b.Number) })
	return slices.Compact(list), o.Alarms.Status().Last
}

// Update enters the changes that lead to list, which has all alarms of the site. An alarm that another alarm hides is
// not raised until it is shown.
func (o *Outbox) Update(list []api.Alarm) {
	o.mu.Lock()
	defer o.mu.Unlock()
	gone := maps.Clone(o.standing)
	for _, a := range list {
		before, known := o.standing[a.Key()]
		if !known && a.HiddenBy != "" {
			continue
		}
		delete(gone, a.Key())
		old := before.alarm
		rose := slices.Index(api.Priorities, a.Priority) < slices.Index(api.Priorities, old.Priority)
		// A latched alarm gets its first count only when the cluster state has it.
		if !known || rose || a.Count > max(old.Count, 1) {
			o.enter(feed.Raised, a)
		}
		if isNew(old.Acknowledged, a.Acknowledged) {
			o.enter(feed.Acknowledged, a)
		}
		if isNew(old.Shelved, a.Shelved) {
			o.enter(feed.Shelved, a)
		} else if old.Shelved != nil && a.Shelved == nil {
			o.enter(feed.Unshelved, a)
		}
		s := o.standing[a.Key()]
		s.alarm, s.seen = a, true
		o.standing[a.Key()] = s
	}
	byAge := func(a, b standing) int { return cmp.Compare(a.last.Number, b.last.Number) }
	for _, s := range slices.SortedFunc(maps.Values(gone), byAge) {
		if s.seen || time.Since(o.started) >= settleTime+s.alarm.OnDelay() {
			o.enter(feed.Cleared, s.alarm)
		}
	}
}

func isNew(old, next *api.Handling) bool { return next != nil && (old == nil || *old != *next) }
