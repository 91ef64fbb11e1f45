//go:build knownbugs

package replicated

import (
	"testing"
)

func TestTheMachineWithTheOnlyCopyOfADiskIsNotGivenUpWithoutAWord(t *testing.T) {
	l := site(t).withDisk("scada").place("scada", "a")
	l.do(asHost("a"), Command{
		ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: l.state.Guests["scada"].Epoch,
			Reason: "stopped"},
	})
	for _, c := range []Command{{RemoveHost: &RemoveHost{Host: "a"}}, {ReplaceHost: &ReplaceHost{Host: "a"}}} {
		if r := l.try(Requester{Name: "root", Role: roleMayForce}, c); r.OK() {
			t.Errorf("taken with %q; want a refusal that names guest scada's disk",
				l.state.Events[len(l.state.Events)-1].Text)
		}
	}
}
