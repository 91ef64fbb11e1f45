package loop

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

func TestWaitMissesNoChangeAndIgnoresRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(agent.Agent{})
		wait := l.NewWait()
		running := []agent.Observed{{Guest: "prot1", Status: agent.Running}}
		for _, tt := range []struct {
			summary agent.Summary
			want    time.Duration
		}{
			{agent.Summary{Index: 1}, 0},
			{agent.Summary{Index: 1, LeaseLeft: time.Second}, time.Second},
			{agent.Summary{Index: 1, Instances: running}, 0},
			{agent.Summary{Index: 1, Instances: running, Leased: true}, 0},
			{agent.Summary{Index: 1, Instances: running, Leased: true}, time.Second},
		} {
			l.announce(tt.summary)
			began := time.Now()
			if ok := wait(t.Context(), time.Second); !ok || time.Since(began) != tt.want {
				t.Errorf("after %+v, wait() = %v after %v; want true after %v", tt.summary, ok, time.Since(began), tt.want)
			}
		}
	})
}

func TestAwaitReturnsAtTheChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLoop()
		var elected atomic.Bool
		time.AfterFunc(3*time.Millisecond, func() { l.Step(agent.StateChanged{State: replicated.State{Index: 1}}) })
		time.AfterFunc(7*time.Millisecond, func() { elected.Store(true); l.Wake() })
		began := time.Now()
		for _, tt := range []struct {
			name string
			done func(replicated.State) bool
			ok   bool
			at   time.Duration
		}{
			{"met already", func(replicated.State) bool { return true }, true, 0},
			{"a new state", func(s replicated.State) bool { return s.Index == 1 }, true, 3 * time.Millisecond},
			{"a new leader", func(replicated.State) bool { return elected.Load() }, true, 7 * time.Millisecond},
			{"never met", func(replicated.State) bool { return false }, false, time.Minute + 7*time.Millisecond},
		} {
			if ok := l.AwaitWithin(t.Context(), time.Minute, tt.done); ok != tt.ok || time.Since(began) != tt.at {
				t.Errorf("%s: AwaitWithin() = %v at %v; want %v at %v", tt.name, ok, time.Since(began), tt.ok, tt.at)
			}
		}
	})
}
