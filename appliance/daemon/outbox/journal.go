package outbox

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend/feed"
	"bumpless/ha/replicated"
)

const (
	// keptChanges is the number of changes that a journal keeps at least. It is compacted at twice that number.
	keptChanges = 2000
	// settleTime is how long after the daemon's start, and after the alarm's on delay, an alarm from before the start
	// may be missing without counting as cleared. The daemon needs that time to examine everything again.
	settleTime = 30 * time.Second
)

// journal numbers the changes of the site's alarms. It does no I/O.
type journal struct {
	changes  []feed.Change // in ascending order; numbers are missing after a compaction
	standing map[replicated.AlarmKey]standing
}

// standing is an alarm that was raised and not cleared.
type standing struct {
	alarm        api.Alarm // as last seen
	raised, last uint64    // the numbers of its newest raising and of its newest change
	inherited    bool      // it was read from disk, and this daemon has not seen it yet
}

// parseJournal reads the lines that encode has written. It skips damaged lines, whose numbers then form a gap.
func parseJournal(text []byte) *journal {
	j := &journal{standing: map[replicated.AlarmKey]standing{}}
	for line := range bytes.Lines(text) {
		var c feed.Change
		if json.Unmarshal(line, &c) == nil && c.Number > j.last() && c.Number < 1<<62 {
			j.add(c)
		}
	}
	for key, s := range j.standing {
		s.inherited = true
		j.standing[key] = s
	}
	return j
}

func encode(changes []feed.Change) []byte {
	var b bytes.Buffer
	for _, c := range changes {
		_ = json.NewEncoder(&b).Encode(c) // a Change has only strings and numbers
	}
	return b.Bytes()
}

func (j *journal) last() uint64 {
	if len(j.changes) == 0 {
		return 0
	}
	return j.changes[len(j.changes)-1].Number
}

// after returns the changes with a higher number than n. The caller must not modify them.
func (j *journal) after(n uint64) []feed.Change {
	byNumber := func(c feed.Change, n uint64) int { return cmp.Compare(c.Number, n) }
	i, _ := slices.BinarySearchFunc(j.changes, n+1, byNumber)
	return j.changes[i:]
}

func (j *journal) add(c feed.Change) {
	j.changes = append(j.changes, c)
	key := c.Alarm.Key()
	s := standing{alarm: c.Alarm, raised: j.standing[key].raised, last: c.Number}
	if c.State == feed.Raised {
		s.raised = c.Number
	}
	if j.standing[key] = s; c.State == feed.Cleared {
		delete(j.standing, key)
	}
}

// update adds the changes that lead to list, which has all alarms of the site. An alarm that another alarm hides is not
// raised until it is shown. running is the time since the daemon's start.
func (j *journal) update(list []api.Alarm, now time.Time, running time.Duration) {
	add := func(state feed.State, a api.Alarm) {
		a.Text = replicated.ClipTo(api.MaxAlarmText, a.Text)
		j.add(feed.Change{Number: j.last() + 1, AtMs: now.UnixMilli(), State: state, Alarm: a})
	}
	gone := maps.Clone(j.standing)
	for _, a := range list {
		before, known := j.standing[a.Key()]
		if !known && a.HiddenBy != "" {
			continue
		}
		delete(gone, a.Key())
		old := before.alarm
		rose := slices.Index(api.Priorities, a.Priority) < slices.Index(api.Priorities, old.Priority)
		// A latched alarm gets its first count only when the cluster state has it.
		if !known || rose || a.Count > max(old.Count, 1) {
			add(feed.Raised, a)
		}
		if isNew(old.Acknowledged, a.Acknowledged) {
			add(feed.Acknowledged, a)
		}
		if isNew(old.Shelved, a.Shelved) {
			add(feed.Shelved, a)
		} else if old.Shelved != nil && a.Shelved == nil {
			add(feed.Unshelved, a)
		}
		s := j.standing[a.Key()]
		s.alarm, s.inherited = a, false
		j.standing[a.Key()] = s
	}
	byAge := func(a, b standing) int { return cmp.Compare(a.last, b.last) }
	for _, s := range slices.SortedFunc(maps.Values(gone), byAge) {
		if !s.inherited || running >= settleTime+s.alarm.ID.Type().On {
			add(feed.Cleared, s.alarm)
		}
	}
}

func isNew(old, mark *api.Mark) bool { return mark != nil && (old == nil || *old != *mark) }

// describesStanding reports whether c is needed to know the state of an alarm that still stands.
func (j *journal) describesStanding(c feed.Change) bool {
	s := j.standing[c.Alarm.Key()]
	return c.Number == s.raised || c.Number == s.last
}

// compact deletes old changes if there are too many. It keeps the changes that describe standing alarms, so that a
// receiver learns of those alarms after any outage.
func (j *journal) compact() {
	if len(j.changes) < 2*(keptChanges+len(j.standing)) {
		return
	}
	first := j.changes[len(j.changes)-keptChanges].Number
	j.changes = slices.DeleteFunc(slices.Clone(j.changes), func(c feed.Change) bool {
		return c.Number < first && !j.describesStanding(c)
	})
}
