package alarm

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/monitor/alarm/annunciator"
	"bumpless/ha/plan"
)

// active returns the alarms of r as "id subject", separated by commas.
func active(r *Registry) string {
	var list []string
	for _, a := range r.List() {
		list = append(list, fmt.Sprint(a.ID, " ", a.Subject))
	}
	return strings.Join(list, ", ")
}

func TestAlarmIsActiveUntilClearedAndLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	r := NewRegistry("host-a", slog.New(slog.NewTextHandler(&log, nil)))
	if got := r.List(); got == nil || len(got) != 0 {
		t.Errorf("List() = %v; want an empty list", got)
	}
	down := api.NewAlarm(api.AlarmBridgeDelays, api.Subject{Component: "br0"}, "it is down")
	fence := api.NewAlarm(api.AlarmFenceUnusable, api.Subject{Host: "host-b"}, "no answer")
	late := api.NewAlarm(api.AlarmGuestUnknown, api.Subject{Guest: "main1"}, "late")
	for _, step := range []struct {
		source string
		alarms []api.Alarm
		want   string
	}{
		{"a", []api.Alarm{fence, late}, "guest.unknown main1, fence.unusable host-b"},
		{"b", []api.Alarm{down}, "bridge.setup host-a/br0/delays, guest.unknown main1, fence.unusable host-b"},
		{"b", []api.Alarm{down}, "bridge.setup host-a/br0/delays, guest.unknown main1, fence.unusable host-b"},
		{"a", []api.Alarm{fence}, "bridge.setup host-a/br0/delays, fence.unusable host-b"},
		{"b", nil, "fence.unusable host-b"},
	} {
		r.Set(step.source, step.alarms...)
		r.Log(annunciator.List(annunciator.Inputs{Reports: r.Reports()}))
		if got := active(r); got != step.want {
			t.Errorf("after Set(%s, %v): List() = %q; want %q", step.source, step.alarms, got, step.want)
		}
	}
	for text, want := range map[string]int{"alarm raised": 3, "alarm cleared": 2} {
		if n := strings.Count(log.String(), text); n != want {
			t.Errorf("%q is logged %d times; want %d:\n%s", text, n, want, &log)
		}
	}
}

func TestAlarmKeepsStartTimeWhileActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRegistry("host-a", slog.New(slog.DiscardHandler))
		a := api.NewAlarm(api.AlarmRaftDisk, api.Subject{}, "a write took 2 s")
		r.Set("log", a)
		want := r.List()
		if want[0].SinceMs != time.Now().UnixMilli() {
			t.Errorf("SinceMs = %d; want now", want[0].SinceMs)
		}

		time.Sleep(time.Minute)
		a.Text, a.Priority = "a write took 9 s", api.PriorityUrgent
		r.Set("log", a)
		want[0].Text, want[0].Priority = a.Text, a.Priority
		if got := r.List(); !slices.Equal(got, want) {
			t.Errorf("after a change of text and priority: List() = %v; want %v", got, want)
		}

		r.Set("log")
		r.Set("log", a)
		if got := r.List()[0].SinceMs; got != time.Now().UnixMilli() {
			t.Errorf("raised again: SinceMs = %d; want now", got)
		}

		r.Set("log")
		a.SinceMs = 17
		r.Set("log", a)
		if got := r.List()[0].SinceMs; got != 17 {
			t.Errorf("with a known start: SinceMs = %d; want 17", got)
		}
	})
}

func TestDuplicateAlarmsAreMerged(t *testing.T) {
	r := NewRegistry("host-a", slog.New(slog.DiscardHandler))
	r.Set("a", api.Alarm{ID: "hardware.fan", Priority: api.PriorityHigh, Text: "stopped"})
	r.Set("b", api.Alarm{ID: "hardware.fan", Priority: api.PriorityLow, Text: "slow"})
	if got := r.List(); len(got) != 1 || got[0].Text != "stopped; slow" || got[0].Priority != api.PriorityHigh {
		t.Errorf("List() = %v; want one alarm with both texts and the higher priority", got)
	}
}

func TestLatchedAlarmStandsUntilItIsSaved(t *testing.T) {
	r := NewRegistry("host-a", slog.New(slog.DiscardHandler))
	r.Latch(api.NewAlarm(api.AlarmLoginLocked, api.Subject{}, "locked"))
	list := r.Reports()["host-a"].Alarms
	if len(list) != 1 || !list[0].Latched || list[0].Subject.Host != "host-a" {
		t.Fatalf("Reports() has %v; want the latched alarm of host-a", list)
	}
	if r.Saved(list[0]); active(r) != "" {
		t.Errorf("after Saved(): List() = %q; want nothing", active(r))
	}
}

func TestReportIsBounded(t *testing.T) {
	r := NewRegistry("host-a", slog.New(slog.DiscardHandler))
	for i := range api.MaxReportedAlarms + 2 {
		subject := api.Subject{Component: fmt.Sprint(i)}
		r.Set(subject.Component, api.NewAlarm(api.AlarmCertificateExpires, subject, strings.Repeat("é", 999)))
	}
	r.Set("urgent", api.NewAlarm(api.AlarmBridgeDisconnected, api.Subject{}, "down"))
	got := r.Reports()["host-a"]
	if len(got.Alarms) != api.MaxReportedAlarms || got.Omitted != 3 ||
		got.Alarms[0].ID != api.AlarmBridgeDisconnected || len(got.Alarms[1].Text) > api.MaxAlarmText {
		t.Errorf("the report has %d alarms and omits %d; want the most pressing %d, with short texts", len(got.Alarms),
			got.Omitted, api.MaxReportedAlarms)
	}
}

func TestRelayedReportKeepsAging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		a, b := NewRegistry("host-a", log), NewRegistry("host-b", log)
		a.Receive(time.Now(), NewRegistry("witness", log).Reports())
		for range 5 {
			for _, pair := range [][2]*Registry{{b, a}, {a, b}} {
				askedAt, reports := time.Now(), pair[1].Reports()
				time.Sleep(time.Second) // simulates a ping that is delayed by a failed LAN
				pair[0].Receive(askedAt, reports)
			}
		}
		if age := b.Reports()["witness"].Age; age != 10*time.Second {
			t.Errorf("the age of the witness's report = %v; want 10s", age)
		}
	})
}

func TestNoAlarmHasAnIDOutsideTheCatalogue(t *testing.T) {
	r := NewRegistry("host-a", slog.New(slog.DiscardHandler))
	for _, id := range []api.AlarmID{"", "hardware.", "hardware.no_such_rule", "guest"} {
		r.Set("a", api.Alarm{ID: id, Priority: api.PriorityHigh, Text: "broken"})
		if got := r.List(); len(got) != 1 || !got[0].Is(api.AlarmUnclassified) || got[0].Priority != api.PriorityHigh {
			t.Errorf("after Set(%q): List() = %+v; want %s with the same priority", id, got, api.AlarmUnclassified)
		}
	}
	if a := api.HardwareAlarm("host-a", plan.Finding{Component: "redfish"}); a.ID != api.AlarmSourceUnreadable {
		t.Errorf("HardwareAlarm() of a finding without a rule = %s; want %s", a.ID, api.AlarmSourceUnreadable)
	}
}
