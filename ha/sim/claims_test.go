package sim

import (
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Each scenario runs on two servers and a witness, where the guest main1 has the failover policy "pinned" by default. h
// is the host of main1.
func TestGuestRunsWithoutQuorum(t *testing.T) {
	// runsOn checks, after the duration d, that the guest main1 runs on the given machines and on no others.
	runsOn := func(w *World, d time.Duration, hosts ...*host) {
		w.after(d, func() {
			list := w.check.running("main1")
			if len(list) != len(hosts) || len(list) == 1 && list[0].h != hosts[0] {
				w.check.fail("main1 runs in %d places; want %d", len(list), len(hosts))
			}
		})
	}
	// adopted checks that the instance that runs on h after the duration d is not replaced: it must still run when the
	// cluster has recovered.
	adopted := func(w *World, d time.Duration, h *host) {
		runsOn(w, d, h)
		w.after(d, func() {
			before := w.check.running("main1")
			w.after(w.Faults+12*time.Second-w.now, func() {
				if before[0].status == "" || w.log.state().Guests["main1"].Adopted.Index == 0 {
					w.check.fail("%s was not adopted", before[0])
				}
			})
		})
	}
	returnsAlone := func(w *World, h *host) {
		for _, o := range w.hosts {
			o.powerOff("blackout")
		}
		w.after(time.Second, h.powerOn)
	}
	crashes := func(w *World, h *host) {
		cutAll(w, w.Faults)
		w.after(8*time.Second, func() { h.remove(w.check.running("main1")[0]) })
		adopted(w, 13*time.Second, h)
	}
	other := func(w *World, h *host) *host { return map[string]*host{"a": w.host("b"), "b": w.host("a")}[h.name] }
	tests := []struct {
		name   string
		policy plan.Failover
		script func(w *World, h *host)
	}{
		{"a pinned guest is restarted after a crash", "", crashes},
		{"a fenced guest is restarted after a crash", plan.Fenced, crashes},
		{"a pinned guest starts after a blackout", "", func(w *World, h *host) {
			returnsAlone(w, h)
			adopted(w, 12*time.Second, h)
		}},
		{"a fenced guest does not start after a blackout", plan.Fenced, func(w *World, h *host) {
			returnsAlone(w, h)
			runsOn(w, 30*time.Second)
		}},
		{"a pinned guest waits for the station bus", "", func(w *World, h *host) {
			returnsAlone(w, h)
			h.busDownUntil = w.now + 15*time.Second
			runsOn(w, 15*time.Second)
			runsOn(w, 25*time.Second, h)
		}},
		{"a fence reading does not release a pinned guest", "", func(w *World, h *host) {
			h.powerOff("power cut")
			cutOff(w, h)
			runsOn(w, 20*time.Second)
			w.after(20*time.Second, h.powerOn)
			adopted(w, 30*time.Second, h)
		}},
		{"a host that returns after confirm-off starts no second instance", "", func(w *World, h *host) {
			h.powerOff("power cut")
			cutOff(w, h)
			w.after(10*time.Second, func() { confirmOff(w, h) })
			w.after(20*time.Second, h.powerOn)
			runsOn(w, 30*time.Second, other(w, h))
		}},
		{"an instance from a void claim is killed when the guest starts elsewhere", "", func(w *World, h *host) {
			power := func(to replicated.Power) {
				set := &replicated.SetPower{Guest: "main1", To: to}
				w.log.leader.d.submit(replicated.Command{By: engineer, SetPower: set}, true,
					func(bool, replicated.Result) {})
			}
			h.powerOff("power cut")
			cutOff(w, h)
			w.after(8*time.Second, func() { power(replicated.PowerOff) })
			w.after(10*time.Second, func() { confirmOff(w, h) })
			w.after(12*time.Second, h.powerOn)
			runsOn(w, 22*time.Second, h)
			w.after(22*time.Second, func() { power(replicated.PowerOn) })
			runsOn(w, 32*time.Second, other(w, h))
		}},
		{"a forged frame and a burst of them kill no guest", "", func(w *World, h *host) {
			returnsAlone(w, h)
			adopted(w, 12*time.Second, h)
			w.after(14*time.Second, func() { h.forgedUntil = w.now })
			w.after(18*time.Second, func() { h.forgedUntil = w.now + time.Second })
		}},
		{"a forged frame only delays a start", "", func(w *World, h *host) {
			returnsAlone(w, h)
			h.forgedUntil = w.now + 2500*time.Millisecond
			adopted(w, 13*time.Second, h)
		}},
		{"a guest yields to sustained frames, and starts again after a long silence", "", func(w *World, h *host) {
			returnsAlone(w, h)
			runsOn(w, 12*time.Second, h)
			w.after(12*time.Second, func() { h.forgedUntil = w.now + 5*time.Second })
			runsOn(w, 17*time.Second)
			runsOn(w, 16*time.Second+restartSilence)
			adopted(w, 26*time.Second+restartSilence, h)
		}},
		{"a reboot does not shorten the silence that a contested claim needs", "", func(w *World, h *host) {
			returnsAlone(w, h)
			h.forgedUntil = w.now + 12*time.Second
			w.after(12*time.Second, func() { returnsAlone(w, h) })
			runsOn(w, 13*time.Second+restartSilence)
			runsOn(w, 24*time.Second+restartSilence, h)
		}},
		{"a clone of the disk starts nothing", "", func(w *World, h *host) {
			for _, o := range w.hosts {
				o.powerOff("blackout")
			}
			spareOn(w, h)
			runsOn(w, 12*time.Second)
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			// these seeds generate sites that allow both guests of a redundant pair on one server
			for _, seed := range []uint64{2, 4, 6, 8} {
				w := New(Options{Seed: seed, Servers: 2, Fences: true, Script: func(w *World) {
					w.isolated["main1"] = tt.policy
					w.after(15*time.Second, func() { tt.script(w, w.check.running("main1")[0].h) })
				}})
				if err := w.Run(); err != nil {
					t.Errorf("seed %d: %v", seed, err)
				}
			}
		})
	}
}
