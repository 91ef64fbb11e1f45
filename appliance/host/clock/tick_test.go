package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsThatStartApartTickTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		for i, work := range []time.Duration{0, time.Millisecond, 99 * time.Millisecond} {
			time.Sleep(work)
			Tick(t.Context(), 100*time.Millisecond)
			if got, want := time.Since(began), time.Duration(i+1)*100*time.Millisecond; got != want {
				t.Errorf("tick after %v of work came at %v; want %v", work, got, want)
			}
		}
	})
}
