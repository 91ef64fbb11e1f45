package frontend

import (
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
