package frontend

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
)

func TestNextReportsNewViewsAndTheEndOfTheirLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := NewViews()
		if s := v.Current(); s.View != nil || s.Fresh {
			t.Fatalf("Current() before the first view = %+v; want no view", s)
		}
		time.AfterFunc(time.Minute, func() { v.Set(api.View{Release: "1"}) })
		first, _ := v.Next(t.Context(), Snapshot{})
		if first.Release != "1" || !first.Fresh {
			t.Fatalf("Next() = %+v; want the fresh view", first)
		}
		old, _ := v.Next(t.Context(), first)
		if age := time.Since(first.MadeAt); old.View != first.View || old.Fresh || age != api.ViewLifetime {
			t.Fatalf("Next() after %v = %+v; want the same view, no longer fresh", age, old)
		}
	})
}

func TestAlarmChanges(t *testing.T) {
	alarm := func(id string, count int) api.Alarm { return api.Alarm{ID: api.AlarmID(id), Count: count} }
	shelved := alarm("shelved", 0)
	shelved.Shelved = &api.Handling{By: "eva"}
	var before, after api.View
	before.Alarms = []api.Alarm{alarm("stays", 0), alarm("ends", 0), alarm("again", 1), alarm("shelved", 0)}
	after.Alarms = []api.Alarm{alarm("stays", 0), alarm("again", 2), alarm("new", 0)}
	after.Suppressed = []api.Alarm{shelved}
	ids := func(alarms []api.Alarm) (text string) {
		for _, a := range alarms {
			text += fmt.Sprint(a.ID, "/", a.Shelved != nil, " ")
		}
		return text
	}
	raised, cleared := AlarmChanges(&before, &after)
	if got, want := ids(raised)+"| "+ids(cleared), "again/false new/false | ends/false shelved/true "; got != want {
		t.Errorf("AlarmChanges() = %s; want %s", got, want)
	}
}
