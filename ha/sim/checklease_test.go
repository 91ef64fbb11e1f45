package sim

import (
	"testing"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// None of these faults leads to a failover, so none of them may stop a guest under the default timing.
func TestNoHealthyGuestIsStopped(t *testing.T) {
	leaderAnd := func(do func(w *World, leader, busy *host)) func(*World) {
		return func(w *World) { do(w, w.log.leader, busy(w, w.log.leader)) }
	}
	pair := func(w *World, a, b *host, d time.Duration) {
		w.net.cutFor(a, b, d)
		w.net.cutFor(b, a, d)
	}
	tests := []struct {
		name     string
		isolated plan.Failover
		fault    func(*World)
	}{
		{"the link between a host and the leader is cut", "",
			leaderAnd(func(w *World, leader, busy *host) { pair(w, leader, busy, 30*time.Second) })},
		{"a host receives nothing from the leader", "",
			leaderAnd(func(w *World, leader, busy *host) { w.net.cutFor(leader, busy, 30*time.Second) })},
		{"the leader receives nothing from a host", "",
			leaderAnd(func(w *World, leader, busy *host) { w.net.cutFor(busy, leader, 30*time.Second) })},
		// The watchdog timeout is 4 s. Up to 0.5 s may pass before the hang, and 0.5 s more until the next lease.
		{"a daemon hangs for 3 s", "", leaderAnd(func(w *World, _, busy *host) { freezeFor(w, busy, 3*time.Second) })},
		{"the leader's daemon hangs for 2 s", "",
			leaderAnd(func(w *World, leader, _ *host) { freezeFor(w, leader, 2*time.Second) })},
		{"the leader's daemon is restarted", "", leaderAnd(func(w *World, leader, _ *host) {
			leader.endDaemon()
			w.after(time.Second, leader.startDaemon)
		})},
		{"both switches restart in 2.5 s", "", func(w *World) { cutAll(w, 2500*time.Millisecond) }},
		{"both switches restart in 40 s, and guests run in isolation", plan.Fenced,
			func(w *World) { cutAll(w, 40*time.Second) }},
		{"the witness and the other server are lost, and guests run in isolation", plan.Fenced,
			leaderAnd(func(w *World, leader, _ *host) { cutOffFor(w, leader, 40*time.Second) })},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for n := uint64(1); n <= 30; n++ {
				timing := agent.DefaultTiming()
				timing.RetryMin, timing.RetryMax, timing.PrepareTimeout = time.Second, 8*time.Second, 5*time.Second
				w := New(Options{Seed: n, Timing: timing, Script: func(w *World) {
					for guest := range groups {
						w.isolated[guest] = tt.isolated
					}
					w.after(15*time.Second, func() { tt.fault(w) })
				}})
				if err := w.Run(); err != nil {
					t.Errorf("seed %d: %v", n, err)
				}
				if s := w.Stats; s.Starts != len(groups) || s.NeedlessStops+s.NeededStops > 0 {
					t.Errorf("seed %d: %d starts of %d guests, %d stops",
						n, s.Starts, len(groups), s.NeedlessStops+s.NeededStops)
				}
			}
		})
	}
}

// cutAll cuts all links between hosts for the duration d.
func cutAll(w *World, d time.Duration) {
	for _, h := range w.hosts {
		for _, o := range w.hosts {
			if h != o {
				w.net.cutFor(h, o, d)
			}
		}
	}
}
