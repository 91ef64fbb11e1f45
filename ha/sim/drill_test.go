package sim

import (
	"testing"
	"time"
)

// A drill whose conductor is lost for good does not keep the site: the leader ends it.
func TestADrillWhoseConductorIsLostEnds(t *testing.T) {
	for n := uint64(4); n <= 40; n += 4 { // of the others some hosts are of an earlier release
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
