package replicated

import (
	"fmt"
	"slices"
	"strings"

	"bumpless/ha/plan"
)

// The cluster state stores the facts about alarms that must survive a daemon's restart. It stores alarms that stay
// raised until a user acknowledges them (latched alarms). It also stores that a user has acknowledged an alarm, or has
// suppressed it for a time (shelved it). No decision about a guest depends on these entries.

// Bounds on the alarms in the cluster state.
const (
	MaxStoredAlarms   = 512 // length of State.Alarms; the oldest entry makes room for a new one
	MaxAlarmText      = 600 // bytes of a latched alarm's text
	MaxHandlingReason = 200 // bytes
	MaxHandledAlarms  = 256 // alarms in one HandleAlarms command
	MaxShelveMs       = 7 * 24 * 3600 * 1000
	maxAlarmPart      = 200 // bytes of a field of an AlarmKey
)

// The ids of the alarms that Apply raises itself, while it applies the command that causes them.
const (
	AlarmGuestRestarted = "guest.restarted"
	AlarmHostRestarted  = "host.restarted"
	AlarmMoveOverBudget = "move.over-budget"
	AlarmMoveFailed     = "move.failed"
)

// AlarmKey identifies an alarm by its id and its subject.
type AlarmKey struct {
	ID        string `json:"id"`
	Host      string `json:"host,omitempty"`
	Group     string `json:"group,omitempty"`
	Guest     string `json:"guest,omitempty"`
	Component string `json:"component,omitempty"`
}

// String returns the id and the subject, as in "bridge.disconnected host-a/br0".
func (k AlarmKey) String() string {
	subject := slices.DeleteFunc([]string{k.Host, k.Group, k.Guest, k.Component}, func(f string) bool {
		return f == ""
	})
	return strings.TrimSpace(k.ID + " " + strings.Join(subject, "/"))
}

func (k AlarmKey) check() *Refusal {
	if !validName(k.ID) || max(len(k.Host), len(k.Group), len(k.Guest), len(k.Component)) > maxAlarmPart {
		return refuse(Malformed, "%.80q is not a valid alarm: want an id of 1 to %d bytes, "+
			"and at most %d bytes in each part of the subject", k, MaxName, maxAlarmPart)
	}
	return nil
}

// StoredAlarm is what the cluster state stores about one alarm.
type StoredAlarm struct {
	Key AlarmKey `json:"key"`
	// Latch describes the occurrences of the alarm that no user has acknowledged yet. It is zero if there are none.
	Latch        Latch    `json:"latch,omitzero"`
	Acknowledged Handling `json:"acknowledged,omitzero"`
	Shelved      Handling `json:"shelved,omitzero"`
	// LastMs is the time of the alarm's newest recorded occurrence. It is used to recognize a duplicate LatchAlarm
	// command.
	LastMs int64 `json:"last_ms,omitempty"`
}

// Latch describes the occurrences of an alarm since its last acknowledgement.
type Latch struct {
	Index   uint64 `json:"index"`    // State.Index of the newest occurrence
	SinceMs int64  `json:"since_ms"` // wall clock of the first occurrence
	Count   int    `json:"count"`
	Text    string `json:"text"` // of the newest occurrence
}

// Handling states who has acknowledged or shelved one occurrence of an alarm. Times are milliseconds since 1970.
type Handling struct {
	By      string `json:"by"`
	AtMs    int64  `json:"at_ms"`
	UntilMs int64  `json:"until_ms,omitempty"` // end of the shelving
	Reason  string `json:"reason,omitempty"`
	Occurrence
}

// Occurrence identifies one occurrence of an alarm, as a user saw it.
type Occurrence struct {
	// StartsMs holds, for each host that reports the alarm, the start time of the alarm as seen by that host. It has at
	// most MaxHosts entries.
	StartsMs []int64 `json:"starts_ms,omitempty"`
	// LatchIndex is the State.Index at which the occurrence was recorded (Latch.Index). It is 0 unless the alarm stays
	// raised until a user acknowledges it.
	LatchIndex uint64 `json:"latch_index,omitempty"`
	Priority   string `json:"priority,omitempty"`
}

// LatchAlarm is a host's report of an event that must stay listed as an alarm until a user acknowledges it.
type LatchAlarm struct {
	Key  AlarmKey `json:"key"`
	AtMs int64    `json:"at_ms"`
	Text string   `json:"text"`
}

// AlarmAction is what a HandleAlarms command does.
type AlarmAction string

// The actions of a HandleAlarms command.
const (
	Acknowledge AlarmAction = "acknowledge"
	Shelve      AlarmAction = "shelve"
	Unshelve    AlarmAction = "unshelve"
)

// HandleAlarms is the command that acknowledges alarms, suppresses them for a time (Shelve), or ends that suppression.
// Shelve needs a Reason, and lasts ForMs milliseconds from the time of the request.
type HandleAlarms struct {
	Action AlarmAction    `json:"action"`
	Alarms []HandledAlarm `json:"alarms"`
	ForMs  int64          `json:"for_ms,omitempty"`
	Reason string         `json:"reason,omitempty"`
}

// HandledAlarm is one alarm of a HandleAlarms command.
type HandledAlarm struct {
	Key AlarmKey `json:"key"`
	Occurrence
}

// ReportContact is the leader's report that a host has stopped answering, or answers again. It only records an event.
// Unlike HostGone, it does not allow the host's guests to start elsewhere. Boot is the boot ID of a witness that
// answers, or "".
type ReportContact struct {
	Host        string `json:"host"`
	Unreachable bool   `json:"unreachable,omitempty"`
	Boot        string `json:"boot,omitempty"`
}

// Alarm returns the entry of an alarm. The result has only its Key set if the state has no such entry.
func (s State) Alarm(key AlarmKey) StoredAlarm {
	if i := slices.IndexFunc(s.Alarms, func(r StoredAlarm) bool { return r.Key == key }); i >= 0 {
		return s.Alarms[i]
	}
	return StoredAlarm{Key: key}
}

// dropAlarms removes the matching entries. It copies the slice, which earlier states share.
func (s *State) dropAlarms(match func(AlarmKey) bool) {
	s.Alarms = slices.DeleteFunc(slices.Clone(s.Alarms), func(r StoredAlarm) bool { return match(r.Key) })
}

// putAlarm stores r as the newest alarm entry. If the list is full, it drops the oldest entry that has no
// unacknowledged occurrence, or the oldest entry of all if there is no such entry.
func (s *State) putAlarm(r StoredAlarm) {
	s.dropAlarms(func(k AlarmKey) bool { return k == r.Key })
	if len(s.Alarms) >= MaxStoredAlarms {
		i := max(0, slices.IndexFunc(s.Alarms, func(r StoredAlarm) bool { return r.Latch.Index == 0 }))
		s.Alarms = slices.Delete(s.Alarms, i, i+1)
	}
	s.Alarms = append(s.Alarms, r)
}

// latch records a new occurrence of an alarm. An acknowledgement or shelving of earlier occurrences no longer applies.
func (s *State) latch(key AlarmKey, atMs int64, text string) {
	l := s.Alarm(key).Latch
	if l.Index == 0 {
		l.SinceMs = atMs
	}
	l.Index, l.Count, l.Text = s.Index, l.Count+1, ClipTo(MaxAlarmText, text)
	s.putAlarm(StoredAlarm{Key: key, Latch: l, LastMs: atMs})
}

// alarmOn raises the alarm that event e calls for, if any. If e is the removal of a host or a guest, alarmOn drops the
// alarms about that host or guest.
func (s *State) alarmOn(e Event) {
	switch e.Kind {
	case EventGuestAssigned, EventGuestAdopted:
		if e.Cause.Unplanned() && e.Cause != plan.CausePanic { // a guest's kernel panic raises a separate alarm
			cause := string(e.Cause)
			if e.Cause == plan.CauseLeaseLost {
				cause = "its host had lost contact with the site"
			}
			s.latch(AlarmKey{ID: AlarmGuestRestarted, Guest: e.Guest}, e.By.AtMs,
				fmt.Sprintf("guest %s was interrupted and started again on host %s (%s)", e.Guest, e.Host, cause))
		}
	case EventHostBooted:
		h := s.Hosts[e.Host]
		planned := h.Service != plan.InService || h.Sleep != "" || s.Drill.On() && s.Drill.Target == e.Host
		if !planned && (len(h.PreviousBoots) > 0 || h.Role == Witness) {
			s.latch(AlarmKey{ID: AlarmHostRestarted, Host: e.Host}, e.By.AtMs,
				"host "+e.Host+" was restarted while it was in service")
		}
	case EventMoveFinished:
		m, _ := s.FindMove(e.Move)
		switch {
		case m.Late:
			s.latch(AlarmKey{ID: AlarmMoveOverBudget, Guest: e.Guest}, e.By.AtMs, e.Text)
		case m.Outcome == plan.RolledBack:
			s.latch(AlarmKey{ID: AlarmMoveFailed, Guest: e.Guest, Component: string(plan.RolledBack)}, e.By.AtMs, e.Text)
		case m.Outcome == plan.Failed:
			s.latch(AlarmKey{ID: AlarmMoveFailed, Guest: e.Guest}, e.By.AtMs, e.Text)
		}
	case EventGuestRemoved:
		s.dropAlarms(func(k AlarmKey) bool { return k.Guest == e.Guest })
	case EventHostRemoved:
		s.dropAlarms(func(k AlarmKey) bool { return k.Host == e.Host })
	}
}

func (s *State) latchAlarm(c LatchAlarm, by Requester) *Refusal {
	if refusal := c.Key.check(); refusal != nil {
		return refusal
	}
	if s.Alarm(c.Key).LastMs == c.AtMs {
		return nil // a duplicate command
	}
	s.latch(c.Key, c.AtMs, c.Text)
	s.note(by, c.Key.event(EventAlarmLatched, ": "+c.Text))
	return nil
}

// event returns an event about the alarm. The argument what is the part of the event's text that states what happened.
func (k AlarmKey) event(kind EventKind, what string) Event {
	return Event{Kind: kind, Host: k.Host, Guest: k.Guest, Text: "alarm " + k.String() + what}
}

func (c HandleAlarms) check() *Refusal {
	switch {
	case c.Action != Acknowledge && c.Action != Shelve && c.Action != Unshelve:
		return refuse(Malformed, "%.40q is not an action on an alarm: want acknowledge, shelve or unshelve", c.Action)
	case len(c.Alarms) == 0 || len(c.Alarms) > MaxHandledAlarms:
		return refuse(Malformed, "the request names %d alarms: want 1 to %d", len(c.Alarms), MaxHandledAlarms)
	case len(c.Reason) > MaxHandlingReason:
		return refuse(Malformed, "the reason (--reason) has %d bytes: want at most %d", len(c.Reason), MaxHandlingReason)
	case c.Action == Shelve && strings.TrimSpace(c.Reason) == "":
		return refuse(Malformed, "shelving an alarm needs a reason: pass --reason")
	case c.Action == Shelve && (c.ForMs <= 0 || c.ForMs > MaxShelveMs):
		return refuse(Malformed, "shelving an alarm needs a time limit: pass --for with at most %dh",
			MaxShelveMs/3600_000)
	}
	for _, a := range c.Alarms {
		if len(a.StartsMs) > MaxHosts || len(a.Priority) > MaxName {
			return refuse(Malformed, "alarm %.80s has more than %d start times, or a priority of more than %d bytes",
				a.Key, MaxHosts, MaxName)
		}
		if refusal := a.Key.check(); refusal != nil {
			return refusal
		}
	}
	return nil
}

func (s *State) handleAlarms(c HandleAlarms, by Requester) *Refusal {
	if refusal := c.check(); refusal != nil {
		return refusal
	}
	reason := ""
	if c.Reason != "" {
		reason = " (" + c.Reason + ")"
	}
	for _, a := range c.Alarms {
		r := s.Alarm(a.Key)
		if r.Latch.Index > a.LatchIndex {
			return refuse(Stale,
				"alarm %s has just occurred again: check `bumpless alarm list`, then repeat the request",
				a.Key)
		}
		handling := Handling{By: ClipTo(MaxName, by.Name), AtMs: by.AtMs, Reason: c.Reason, Occurrence: a.Occurrence}
		handling.StartsMs = slices.Clone(handling.StartsMs)
		switch c.Action {
		case Acknowledge:
			r.Acknowledged, r.Latch = handling, Latch{}
			s.note(by, a.Key.event(EventAlarmAcknowledged, " was acknowledged"+reason))
		case Shelve:
			handling.UntilMs = by.AtMs + c.ForMs
			r.Shelved = handling
			s.note(by, a.Key.event(EventAlarmShelved, fmt.Sprintf(" was shelved for %d s%s", c.ForMs/1000, reason)))
		case Unshelve:
			r.Shelved = Handling{}
			s.note(by, a.Key.event(EventAlarmUnshelved, " was unshelved"+reason))
		}
		s.putAlarm(r)
	}
	return nil
}

func (s *State) reportContact(c ReportContact, by Requester) *Refusal {
	h, ok := s.Hosts[c.Host]
	if !ok {
		return UnknownHost(c.Host)
	}
	before := h
	h.Unreachable = c.Unreachable
	if c.Boot != "" && h.Role == Witness {
		h.WitnessBoot = c.Boot
	}
	s.Hosts[c.Host] = h
	switch {
	case h.Unreachable && !before.Unreachable:
		s.note(by, Event{Kind: EventHostUnreachable, Host: c.Host, Text: "host " + c.Host + " answers on no LAN"})
	case before.Unreachable && !h.Unreachable:
		s.note(by, Event{Kind: EventHostReachable, Host: c.Host, Text: "host " + c.Host + " answers again"})
	}
	if before.WitnessBoot != "" && before.WitnessBoot != h.WitnessBoot {
		s.note(by, Event{
			Kind: EventHostBooted,
			Host: c.Host,
			Text: fmt.Sprintf("host %s was booted (boot %s)", c.Host, c.Boot),
		})
	}
	return nil
}
