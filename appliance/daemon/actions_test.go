package daemon

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestRunningActionIsNotStartedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f inFlight
		var ran atomic.Int32
		hold := make(chan struct{})
		job := func(context.Context) { ran.Add(1); <-hold }
		f.run("start/g", job)
		f.run("start/g", job)
		f.run("kill/g", job)
		close(hold)
		synctest.Wait()
		if n := ran.Load(); n != 2 {
			t.Errorf("jobs run = %d; want 2, one for each key", n)
		}
		f.run("start/g", job)
		synctest.Wait()
		if n := ran.Load(); n != 3 {
			t.Errorf("jobs run = %d; want 3, the key is free again", n)
		}
	})
}
