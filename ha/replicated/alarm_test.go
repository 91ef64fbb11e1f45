package replicated

import (
	"bumpless/ha/plan"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// wantLatched checks the latched alarms, each given as "id subject xCOUNT".
func (l *log) wantLatched(want ...string) {
	l.t.Helper()
	var got []string
	for _, r := range l.state.Alarms {
		if r.Latch.Index != 0 {
			got = append(got, fmt.Sprint(r.Key, " x", r.Latch.Count))
		}
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("latched alarms = %q; want %q", got, want)
	}
}

func (l *log) boot(host, id string) {
	l.t.Helper()
	l.do(asHost("w"), Command{AdmitBoot: &AdmitBoot{Host: host, Boot: id, PrevIndex: l.state.Hosts[host].BootIndex}})
}

// marking returns a command that acknowledges, shelves or unshelves the current occurrence of an alarm.
func (l *log) marking(action AlarmAction, key AlarmKey) *HandleAlarms {
	seen := Occurrence{LatchIndex: l.state.Alarm(key).Latch.Index}
	return &HandleAlarms{Action: action, Alarms: []HandledAlarm{{key, seen}}, ForMs: 1000, Reason: "known"}
}

func TestOnlyUnplannedEventsLatchAlarms(t *testing.T) {
	l := site(t).place("scada", "a").move("scada", "b")
	l.do(asHost("a"), Command{FinishMove: &FinishMove{ID: l.state.Moves["scada"].ID, Outcome: plan.Refused}})
	l.boot("a", "first")
	l.boot("c", "first")
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: "c", On: true}})
	l.boot("c", "second")
	l.wantLatched()

	l.move("scada", "b")
	l.do(asHost("a"), Command{FinishMove: &FinishMove{ID: l.state.Moves["scada"].ID, Outcome: plan.RolledBack}})
	l.place("scada", "a") // a crash
	l.boot("a", "second")
	l.place("scada", "a")
	l.wantLatched("move.failed scada/rolled-back x1", "host.restarted a x1", "guest.restarted scada x2")

	l.move("scada", "b")
	id := l.state.Moves["scada"].ID
	l.do(asHost("a"), Command{MoveInDoubt: &MoveInDoubt{ID: id}})
	l.do(asHost("b"), Command{FinishMove: &FinishMove{ID: id, Outcome: plan.Moved}})
	l.wantLatched("move.failed scada/rolled-back x1", "host.restarted a x1", "guest.restarted scada x2",
		"move.over-budget scada x1")
}

func TestAcknowledgementIsForOneOccurrence(t *testing.T) {
	l, key := site(t), AlarmKey{ID: "login.locked", Host: "a"}
	latch := func(atMs int64) { l.do(asHost("a"), Command{LatchAlarm: &LatchAlarm{Key: key, AtMs: atMs}}) }
	latch(1)
	latch(1) // a duplicate
	l.wantLatched("login.locked a x1")
	late := l.marking(Acknowledge, key)
	latch(2)
	if r := l.try(operator, Command{HandleAlarms: late}); r.Code != Stale {
		t.Errorf("acknowledging an earlier occurrence = %q; want %q", r.Code, Stale)
	}
	before := l.state
	l.do(operator, Command{HandleAlarms: l.marking(Acknowledge, key)})
	latch(2) // a late duplicate
	l.wantLatched()
	if before.Alarm(key).Latch.Count != 2 {
		t.Error("Apply() modified the previous state")
	}
	l.do(operator, Command{HandleAlarms: l.marking(Shelve, key)})
	latch(3)
	l.wantLatched("login.locked a x1")
	if r := l.state.Alarm(key); r.Shelved.By != "" || r.Acknowledged.By != "" {
		t.Errorf("a new occurrence has the marks %+v and %+v; want none", r.Acknowledged, r.Shelved)
	}
}

func TestMarkAlarmsHasBounds(t *testing.T) {
	for name, spoil := range map[string]func(*HandleAlarms){
		"no action":     func(c *HandleAlarms) { c.Action = "" },
		"no alarm":      func(c *HandleAlarms) { c.Alarms = nil },
		"many alarms":   func(c *HandleAlarms) { c.Alarms = slices.Repeat(c.Alarms, MaxHandledAlarms+1) },
		"no reason":     func(c *HandleAlarms) { c.Reason = " " },
		"long reason":   func(c *HandleAlarms) { c.Reason = strings.Repeat("x", MaxHandlingReason+1) },
		"no time limit": func(c *HandleAlarms) { c.ForMs = 0 },
		"too long":      func(c *HandleAlarms) { c.ForMs = MaxShelveMs + 1 },
		"no id":         func(c *HandleAlarms) { c.Alarms[0].Key.ID = "" },
		"long subject":  func(c *HandleAlarms) { c.Alarms[0].Key.Component = strings.Repeat("x", 999) },
		"many starts":   func(c *HandleAlarms) { c.Alarms[0].StartsMs = make([]int64, MaxHosts+1) },
	} {
		l := site(t)
		c := l.marking(Shelve, AlarmKey{ID: "x"})
		spoil(c)
		if r := l.try(operator, Command{HandleAlarms: c}); r.Code != Malformed {
			t.Errorf("%s: Apply() = %q; want %q", name, r.Code, Malformed)
		}
	}
}

func TestMarksMakeRoomBeforeLatchedAlarms(t *testing.T) {
	l := site(t)
	l.do(asHost("a"), Command{LatchAlarm: &LatchAlarm{Key: AlarmKey{ID: "oldest"}, AtMs: 1}})
	for i := range MaxStoredAlarms + 1 {
		l.do(operator, Command{HandleAlarms: l.marking(Acknowledge, AlarmKey{ID: fmt.Sprint(i)})})
	}
	if n := len(l.state.Alarms); n != MaxStoredAlarms {
		t.Errorf("the state has %d records; want %d", n, MaxStoredAlarms)
	}
	l.wantLatched("oldest x1")
}

func TestEachChangeOfContactIsOneEvent(t *testing.T) {
	l := site(t)
	from := len(l.state.Events)
	for _, c := range []ReportContact{
		{Host: "w", Boot: "1"},
		{Host: "w", Unreachable: true},
		{Host: "w", Unreachable: true},
		{Host: "w", Boot: "2"},
		{Host: "w", Boot: "2"},
	} {
		l.do(asHost("a"), Command{ReportContact: &c})
	}
	var got []EventKind
	for _, e := range l.state.Events[from:] {
		got = append(got, e.Kind)
	}
	if want := []EventKind{EventHostUnreachable, EventHostReachable, EventHostBooted}; !slices.Equal(got, want) {
		t.Errorf("events = %q; want %q", got, want)
	}
	l.wantLatched("host.restarted w x1")
}
