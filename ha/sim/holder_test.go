package sim

import (
	"slices"
	"testing"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// A fault of the daemon, or of the process that holds the watchdog, must not stop a guest that may run without a lease.
// The watchdog resets a host only if both have failed, or if an instance that needs a lease does not die.
func TestWatchdogIsTheLastResort(t *testing.T) {
	const long = 30 * time.Second
	down := func(_ *World, h *host) { h.endDaemon() }
	hangs := func(w *World, h *host) { freezeFor(w, h, long) }
	for _, tt := range []struct {
		name          string
		policy        plan.Failover
		fault         func(*World, *host)
		stops, resets bool
	}{
		{"the daemon stays down", plan.Pinned, down, false, false},
		{"the daemon stays down, auto", plan.Auto, down, true, false},
		{"the daemon hangs", plan.Fenced, hangs, false, false},
		{"the daemon hangs on an isolated host, auto", plan.Auto, func(w *World, h *host) {
			cutOffFor(w, h, long)
			hangs(w, h)
		}, true, false},
		{"the daemon restarts in the grace, auto", plan.Auto, func(w *World, h *host) {
			cutOffFor(w, h, long)
			w.after(4*time.Second, func() { h.endDaemon(); h.startDaemon() })
		}, true, false},
		{"the holder is killed, auto", plan.Auto, holderKill, false, false},
		{"the holder stalls, auto", plan.Auto, func(w *World, h *host) { stallHolderFor(w, h, long) }, false, false},
		{"the holder and the daemon are killed, auto", plan.Auto, func(w *World, h *host) {
			holderKill(w, h)
			h.endDaemon()
			w.after(100*time.Millisecond, h.startDaemon)
		}, false, false},
		{"both hang", plan.Pinned, func(w *World, h *host) {
			stallHolderFor(w, h, long)
			hangs(w, h)
		}, true, true},
		{"an instance does not die, auto", plan.Auto, func(w *World, h *host) {
			h.procs[0].stuck = true
			h.endDaemon()
		}, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for n := uint64(1); n <= 5; n++ {
				timing := agent.DefaultTiming()
				timing.RetryMin, timing.RetryMax, timing.PrepareTimeout = time.Second, 8*time.Second, 5*time.Second
				var before []*proc
				w := New(Options{Seed: n, Timing: timing, Script: func(w *World) {
					for guest := range groups {
						w.isolated[guest] = tt.policy
					}
					w.after(15*time.Second, func() {
						h := busy(w, w.log.leader)
						before = slices.Clone(h.procs)
						tt.fault(w, h)
					})
				}})
				if err := w.Run(); err != nil {
					t.Errorf("seed %d: %v", n, err)
				}
				stopped := slices.ContainsFunc(before, func(p *proc) bool { return p.status != agent.Running })
				if stopped != tt.stops || (w.Stats.Resets > 0) != tt.resets {
					t.Errorf("seed %d: guests stopped: %v, %d resets; want %v, and resets: %v",
						n, stopped, w.Stats.Resets, tt.stops, tt.resets)
				}
			}
		})
	}
}
