package health

import (
	"testing"
	"time"
)

func TestAnAcceptedFindingCountsAgainWhenItGetsWorse(t *testing.T) {
	poll := func(list ...Observation) Report {
		list = append(list, Observation{Rule: "fan", Component: "fan1"})
		return NewTracker(AtOnce(Rules), 0).Evaluate([]Reading{{Source: "s", Observations: list}}, time.Unix(1, 0))
	}
	sectors := func(disk string, n float64) Observation {
		return Observation{Rule: "sata_unreadable", Component: disk, Value: n}
	}
	heat := func(c float64) Observation {
		return Observation{Rule: "temperature", Component: "cpu", Value: c, Degraded: 80, Failing: 95}
	}
	var accepted []Acceptance
	for _, f := range poll(sectors("sda", 2), heat(81)).Findings {
		accepted = append(accepted, Accept(f))
	}
	for _, c := range []struct {
		name string
		o    Observation
		want State
	}{
		{"the same sectors", sectors("sda", 2), OK},
		{"more sectors", sectors("sda", 3), Degraded},
		{"another disk", sectors("sdb", 1), Degraded},
		{"another rule", Observation{Rule: "sata_damage", Component: "sda", Value: 1}, Failing},
		{"a temperature in the same state", heat(85), OK},
		{"a temperature in a worse state", heat(96), Failing},
	} {
		r := poll(c.o).Tolerating(accepted)
		if r.State != c.want || (len(r.Accepted) == 1) != (c.want == OK) {
			t.Errorf("%s: state %s with %d accepted findings; want %s", c.name, r.State, len(r.Accepted), c.want)
		}
	}
}
