package replicated

import (
	"reflect"
	"strings"
	"testing"

	"bumpless/ha/plan"
)

func (l *log) lack(host, missing string) Result {
	report := ReportLack{Host: host, Guest: "scada", Lack: plan.Lack{Missing: missing}}
	return l.try(asHost(host), Command{ReportLack: &report})
}

func TestAReportedLackStopsNothingAndForbidsNoStart(t *testing.T) {
	l := site(t)
	l.lack("a", "no kernel")
	was := l.place("scada", "a").state.Guests["scada"]
	l.lack("b", "no kernel")
	l.lack("c", "no kernel")
	g := l.state.Guests["scada"]
	if was.Lacks = g.Lacks; len(g.Lacks) != 3 || !reflect.DeepEqual(g, was) {
		t.Errorf("the guest after three reports = %+v; want only its Lacks changed from %+v", g, was)
	}
	if refusal := l.state.CanRestart(g); refusal != nil {
		t.Errorf("CanRestart() = %v", refusal)
	}
	if r := l.lack("b", strings.Repeat("x", MaxLackText+1)); r.Code != Malformed {
		t.Errorf("a long report = %q; want it refused", r.Code)
	}
}

func TestADrainWaitsUntilALackIsWithdrawn(t *testing.T) {
	l := site(t).place("scada", "a")
	l.maintain("a")
	l.lack("b", "no kernel")
	move := Command{BeginMove: &BeginMove{ID: "scada-2", Guest: "scada", To: "b", Epoch: 1, Cause: plan.CauseDrain}}
	if r := l.try(asHost("c"), move); r.Text != "host b cannot run guest scada: no kernel" {
		t.Errorf("a move to the lacking host = %q; want it refused", r.Text)
	}
	generation := l.state.Generation
	if l.lack("b", ""); l.state.Generation == generation {
		t.Error("the repair has not raised Generation, so a refused move is not retried")
	}
	l.do(asHost("c"), move)
}
