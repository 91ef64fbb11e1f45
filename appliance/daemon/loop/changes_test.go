package loop

import (
	"testing"
	"testing/synctest"
	"time"

	"bumpless/ha/agent"
)

func TestWaitMissesNoChangeAndIgnoresRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(agent.Agent{})
		wait := l.NewWait()
		running := []agent.Observed{{Guest: "prot1", Status: agent.Running}}
		for _, tt := range []struct {
			view agent.View
			want time.Duration
		}{
			{agent.View{Index: 1}, 0},
			{agent.View{Index: 1, LeaseLeft: time.Second}, time.Second},
			{agent.View{Index: 1, Instances: running}, 0},
			{agent.View{Index: 1, Instances: running, Leased: true}, 0},
			{agent.View{Index: 1, Instances: running, Leased: true}, time.Second},
		} {
			l.announce(tt.view)
			began := time.Now()
			if ok := wait(t.Context(), time.Second); !ok || time.Since(began) != tt.want {
				t.Errorf("after %+v, wait() = %v after %v; want true after %v", tt.view, ok, time.Since(began), tt.want)
			}
		}
	})
}
