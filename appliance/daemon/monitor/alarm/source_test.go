package alarm

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
)

type reading struct {
	alarms []api.Alarm
	err    error
}

// scripted is a source that blocks until the test sends it a reading, whatever its context does.
type scripted chan reading

func (scripted) Name() string { return "disks" }

func (s scripted) Read(context.Context) ([]api.Alarm, error) {
	r := <-s
	return r.alarms, r.err
}

func TestWatchKeepsAlarmsOfHungSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := make(scripted)
		defer close(s)
		r := NewRegistry("a", slog.New(slog.DiscardHandler))
		go r.Watch(t.Context(), s, Schedule{Interval: time.Second, Timeout: time.Minute})
		slow := []api.Alarm{api.NewAlarm(api.AlarmRaftDisk, api.Subject{}, "slow")}
		check := func(when, want string) {
			t.Helper()
			synctest.Wait()
			if got := active(r); got != want {
				t.Errorf("%s: List() = %q; want %q", when, got, want)
			}
		}
		s <- reading{alarms: slow}
		check("after a finding", "host.state-disk a/cluster-state")
		s <- reading{}
		check("after a clean reading", "")
		s <- reading{slow, errors.New("no permission")}
		check("right after an error", "host.state-disk a/cluster-state")
		time.Sleep(api.AlarmSourceUnreadable.Type().On)
		check("after an error", "host.state-disk a/cluster-state, source.unreadable a/disks")
		s <- reading{alarms: slow}
		check("after the error has gone", "host.state-disk a/cluster-state")

		time.Sleep(time.Hour)
		check("while the source hangs", "host.state-disk a/cluster-state, source.unreadable a/disks")
		s <- reading{}
		check("after its late answer", "")
		select {
		case s <- reading{}:
			t.Error("a source that hung was read a second time")
		default:
		}
	})
}
