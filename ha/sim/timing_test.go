package sim

import (
	"testing"
	"time"

	"bumpless/ha/agent"
)

// untilTiming requests a timing repeatedly until the cluster state has it.
func untilTiming(w *World, t agent.Timing) {
	if w.log.state().Config.Timing != t.Replicated() {
		w.setTiming(t)
		w.after(time.Second, func() { untilTiming(w, t) })
	}
}

// shipped returns the options of a scripted run whose shortest timing is the default.
func shipped(seed uint64, script func(*World)) Options {
	timing := agent.DefaultTiming()
	timing.RetryMin, timing.RetryMax, timing.PrepareTimeout = time.Second, 8*time.Second, 5*time.Second
	return Options{Seed: seed, Timing: timing, TimingChanges: true, Faults: 100 * time.Second, Script: script}
}

func TestTimingChangeStopsNoGuest(t *testing.T) {
	tests := map[string]func(w *World){
		"alone":                                  func(*World) {},
		"with a watchdog that keeps its timeout": func(w *World) { busy(w, nil).dog.stubborn = true },
		"with a restart of a daemon": func(w *World) {
			h := busy(w, w.log.leader)
			h.endDaemon()
			w.after(w.between(100*time.Millisecond, time.Second), h.startDaemon)
		},
		"on a host that does not receive the log": func(w *World) {
			w.net.cutFor(w.log.leader, busy(w, w.log.leader), 60*time.Second)
		},
	}
	for name, fault := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for n := uint64(1); n <= 10; n++ {
				w := New(shipped(n, func(w *World) {
					w.after(15*time.Second, func() { fault(w) })
					for i, timing := range []agent.Timing{w.anyTiming(), w.longestTiming(), w.Timing} {
						w.after(time.Duration(i+1)*15*time.Second, func() { untilTiming(w, timing) })
					}
				}))
				if err := w.Run(); err != nil {
					t.Errorf("seed %d: %v", n, err)
				}
				if s := w.Stats; s.Starts != len(groups) || s.NeedlessStops+s.NeededStops+s.Resets > 0 ||
					s.TimingChanges == 0 {
					t.Errorf("seed %d: %+v; want changes of the timing, one start of each guest, no stop and no reset",
						n, s)
				}
			}
		})
	}
}

// A host misses a change of the timing, its guests cannot be killed, and the leader changes. Only the watchdog stops
// the guests.
func TestLeaderWaitsForHostWithOldTiming(t *testing.T) {
	for n := uint64(1); n <= 20; n++ {
		w := New(shipped(n, func(w *World) {
			w.after(10*time.Second, func() { untilTiming(w, w.longestTiming()) })
			w.after(25*time.Second, func() {
				h := busy(w, w.log.leader)
				for _, p := range h.procs {
					p.stuck = true
				}
				cutOff(w, h)
				untilTiming(w, w.Timing)
				w.after(w.between(0, 10*time.Second), func() { w.log.elect(pick(w, w.hosts)) })
			})
		}))
		if err := w.Run(); err != nil {
			t.Errorf("seed %d: %v", n, err)
		}
		if c := w.log.state().Config; w.Stats.Failovers == 0 || c.TimingBound != w.Timing.Replicated() {
			t.Errorf("seed %d: %d failovers, bound %+v; want a failover, and the shorter timing in the end",
				n, w.Stats.Failovers, c.TimingBound)
		}
	}
}
