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
	down := api.NewAlarm(api.AlarmBridgeDisconnected, api.Subject{Component: "br0"}, "it is down")
	fence := api.NewAlarm(api.AlarmFenceUnusable, api.Subject{Host: "host-b"}, "no answer")
	paused := api.NewAlarm(api.AlarmGuestPaused, api.Subject{Guest: "main1"}, "paused")
	for _, step := range []struct {
		source string
		alarms []api.Alarm
		want   string
	}{
		{"a", []api.Alarm{fence, paused}, "guest.paused main1, fence.unusable host-b"},
		{"b", []api.Alarm{down}, "bridge.disconnected host-a/br0, guest.paused main1, fence.unusable host-b"},
		{"b", []api.Alarm{down}, "bridge.disconnected host-a/br0, guest.paused main1, fence.unusable host-b"},
		{"a", []api.Alarm{fence}, "bridge.disconnected host-a/br0, fence.unusable host-b"},
		{"b", nil, "fence.unusable host-b"},
	} {
		r.Set(step.source, step.alarms...)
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
