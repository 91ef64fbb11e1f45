package sim

import (
	"testing"
	"time"
)

// If the runner of a drill fails permanently, the leader ends the drill, so that it does not block other drills.
func TestLeaderEndsOrphanedDrill(t *testing.T) {
	for n := uint64(4); n <= 40; n += 4 { // some other seeds start hosts with an older release
		w := New(Options{Seed: n, Servers: 3, Faults: 80 * time.Second, Script: func(w *World) {
			w.after(15*time.Second, func() {
				h := busy(w, w.log.leader)
				h.d.beginDrill()
				w.after(time.Second, func() { h.powerOff("lost for good") })
				w.after(50*time.Second, func() {
					if d := w.log.state().Drill; d.Number != 1 || d.On() || d.Orphaned != h.name {
						w.check.fail("50 s after host %s was lost, the drill is %+v", h.name, d)
					}
				})
			})
		}})
		if err := w.Run(); err != nil {
			t.Errorf("seed %d: %v", n, err)
		}
	}
}
