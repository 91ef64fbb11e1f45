package sim

import (
	"testing"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

func TestRepeatedRestartsAreNotDelayed(t *testing.T) {
	const restarts, interval = 10, 12 * time.Second
	for seed := uint64(4); seed <= 20; seed += 4 {
		o := Options{Seed: seed, Timing: agent.DefaultTiming(), Faults: 30*time.Second + restarts*interval}
		o.Script = func(w *World) {
			for n := range restarts {
				w.after(20*time.Second+time.Duration(n)*interval, func() {
					old := w.log.state().Guests["scada"].Instance
					restart := replicated.Command{
						By:       replicated.Requester{Name: "operator", Role: "OPERATOR"},
						SetPower: &replicated.SetPower{Guest: "scada", To: replicated.PowerRestart},
					}
					w.log.leader.d.submit(restart, true, func(bool, replicated.Result) {})
					w.after(interval-time.Second, func() {
						if running := w.check.running("scada"); len(running) != 1 || running[0].epoch <= old {
							w.check.fail("%v after restart %d, the running instances are %v; want a new one",
								interval-time.Second, n+1, running)
						}
					})
				})
			}
		}
		if err := New(o).Run(); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}
