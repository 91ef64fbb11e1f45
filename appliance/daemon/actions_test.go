package daemon

import (
	"sync/atomic"
	"testing"
	"time"
)

func TestAnActionThatIsBeingCarriedOutIsNotBegunTwice(t *testing.T) {
	var f inFlight
	var ran atomic.Int32
	hold := make(chan struct{})
	job := func() { ran.Add(1); <-hold }
	f.run("start/g", job)
	f.run("start/g", job)
	f.run("kill/g", job)
	close(hold)
	f.wait.Wait()
	if n := ran.Load(); n != 2 {
		t.Errorf("jobs run = %d; want 2, one for each key", n)
	}
	f.run("start/g", job)
	f.wait.Wait()
	if n := ran.Load(); n != 3 {
		t.Errorf("jobs run = %d; want 3, the key is free again", n)
	}
}

func TestWithinTellsWhetherItEndedInTime(t *testing.T) {
	if !within(5*time.Second, func() {}) {
		t.Error("within() of what ends at once = false; want true")
	}
	hold := make(chan struct{})
	defer close(hold)
	if within(time.Millisecond, func() { <-hold }) {
		t.Error("within() of what hangs = true; want false")
	}
}
