package replicated

import (
	"testing"

	"bumpless/ha/plan"
)

func TestCancelMove(t *testing.T) {
	finish := func(l *log, outcome plan.Outcome) {
		l.do(asHost("a"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: outcome}})
	}
	for _, tt := range []struct {
		name    string
		before  func(*log)
		code    Code
		reports plan.Outcome // the outcome that the move's source host reports after the cancellation, if any
		want    plan.Outcome
		owner   string
	}{
		{"while the destination prepares", func(*log) {}, "", "", plan.Cancelled, "a"},
		{"the source has not answered yet", func(l *log) { l.ready("scada") }, "", "", "", "a"},
		{"while memory is sent", func(l *log) { l.ready("scada") }, "", plan.Failed, plan.Cancelled, "a"},
		{"the source has sent COMMIT", func(l *log) { l.ready("scada") }, "", plan.Moved, plan.Moved, "b"},
		{"in doubt", func(l *log) { l.ready("scada").doubt("scada") }, TooLate, "", "", "a"},
		{"finished", func(l *log) { finish(l.ready("scada"), plan.Moved) }, TooLate, "", plan.Moved, "b"},
	} {
		l := site(t).place("scada", "a").move("scada", "b")
		tt.before(l)
		if r := l.try(operator, Command{Cancel: &Cancel{Move: "scada-2"}}); r.Code != tt.code {
			t.Errorf("%s: Apply() = %q (%s); want %q", tt.name, r.Code, r.Text, tt.code)
		}
		if tt.reports != "" {
			finish(l, tt.reports)
		}
		m, _ := l.state.FindMove("scada-2")
		g := l.state.Guests["scada"]
		if m.Outcome != tt.want || g.Owner != tt.owner || (len(g.MayRun) == 1) != (tt.want != "") {
			t.Errorf("%s: outcome %q, owner %s, instances %v; want %q and %s",
				tt.name, m.Outcome, g.Owner, g.MayRun, tt.want, tt.owner)
		}
	}
}

func TestCancelDrain(t *testing.T) {
	cancel := Command{Cancel: &Cancel{Host: "a"}}
	l := site(t).place("scada", "a")
	if r := l.try(operator, cancel); r.Code != NotFound {
		t.Errorf("without a drain: Apply() = %q; want %q", r.Code, NotFound)
	}
	l.drain("a").do(asHost("w"), Command{
		BeginMove: &BeginMove{ID: "scada-2", Guest: "scada", To: "b", Epoch: 1, Cause: plan.CauseDrain},
	})
	l.do(operator, cancel)
	if m, _ := l.state.FindMove("scada-2"); m.Outcome != plan.Cancelled || l.state.Hosts["a"].Service != plan.InService {
		t.Errorf("outcome %q, service %q; want cancelled and in service", m.Outcome, l.state.Hosts["a"].Service)
	}
	if r := l.drain("c").try(operator, Command{Cancel: &Cancel{Host: "c"}}); r.Code != TooLate {
		t.Errorf("after the drain: Apply() = %q; want %q", r.Code, TooLate)
	}
}
