package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPaceAllowsABurstAndThenItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Pace{Every: time.Second, Burst: 3}
		for range 2 {
			began := time.Now()
			for i := range 10 {
				if slept := p.Wait(); slept != (i >= 3) {
					t.Errorf("event %d: Wait() = %v", i, slept)
				}
			}
			if took := time.Since(began); took != 7*time.Second {
				t.Errorf("10 events took %v; want 7s", took)
			}
			time.Sleep(time.Hour) // a long pause saves up no more than the burst
		}
	})
}
