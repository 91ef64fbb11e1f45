package agent

import (
	"testing"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// The source instance of a finished move is silent because it is halted, even if its monitor never reports that.
func TestSourceOfAFinishedMoveIsNotHung(t *testing.T) {
	l := site(t).place("scada", "a")
	b := newBench(t, l, "a")
	b.step(s, GuestsObserved{Asked: s, Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Unclear}}})
	b.lease(s)
	l.move("scada", "b").ready("scada")
	l.do(asHost("b"), replicated.Command{FinishMove: &replicated.FinishMove{ID: "scada-2", Outcome: plan.Moved}})
	b.lease(2 * s)
	b.step(3*s, SilenceObserved{Guest: "scada", Epoch: 1, At: 3 * s, Quiet: 2 * s, RestartAfter: s})
	if faults := b.agent.Faults(); len(faults) != 0 {
		t.Errorf("Faults() = %+v; want none", faults)
	}
}
