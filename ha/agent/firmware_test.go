package agent

import (
	"slices"
	"testing"
	"time"
)

func TestStopIsReportedAfterTheLastFirmwareSave(t *testing.T) {
	for _, c := range []struct{ saveTakes, want time.Duration }{{0, 0}, {3 * s, 3 * s}, {time.Hour, saveLimit}} {
		b := newRestartBench(t)
		b.step(b.now, GuestsObserved{Asked: b.now, Instances: b.agent.local.instances, Unsaved: []string{"scada"}})
		b.want("scada", false)
		b.step(b.now, StateChanged{State: b.state})
		began := b.now
		for ; b.now < began+time.Minute; b.now += s {
			seen := GuestsObserved{Asked: b.now}
			if b.now-began < c.saveTakes {
				seen.Unsaved = []string{"scada"}
			}
			actions := append(b.step(b.now, seen), b.step(b.now, StateChanged{State: b.state})...)
			proposals := find[Propose](append(actions, b.lease(b.now)...))
			if slices.ContainsFunc(proposals, func(p Propose) bool { return p.Command.ReportStopped != nil }) {
				break
			}
		}
		if got := b.now - began; got != c.want {
			t.Errorf("with a save that takes %v, the stop is reported after %v; want %v", c.saveTakes, got, c.want)
		}
	}
}
