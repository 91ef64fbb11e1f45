package replicated

import (
	"strings"
	"testing"

	"bumpless/ha/plan"
)

func TestStartCause(t *testing.T) {
	type step func(*log)
	power := func(to Power) step {
		return func(l *log) { l.do(operator, Command{SetPower: &SetPower{Guest: "scada", To: to}}) }
	}
	drill := func(kind, target string) step {
		return func(l *log) {
			l.do(asHost("c"), Command{
				HoldDrill: &HoldDrill{Number: 1, Kind: kind, Target: target, RequestedBy: engineer},
				Force:     true,
			})
		}
	}
	left := func(l *log) {
		l.do(asHost("a"), Command{
			ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: l.state.Guests["scada"].Epoch},
		})
	}
	unfit := func(l *log) {
		c := ReportStopped{Host: "a", Guest: "scada", Epoch: l.state.Guests["scada"].Epoch, StartFailed: true}
		l.do(asHost("a"), Command{ReportStopped: &c})
	}
	gone := func(host string) step {
		return func(l *log) {
			l.do(asHost("c"), Command{
				HostGone: &HostGone{Host: host, Proof: FencedOff, Instances: map[string]uint64{"scada": 9}},
			})
		}
	}
	boot := func(l *log) { l.do(asHost("c"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "second"}}) }
	start := func(l *log) { l.place("scada", "a") }
	move := func(l *log) { l.move("scada", "b") }
	for _, tt := range []struct {
		name  string
		steps []step
		on    string
		want  plan.Cause
	}{
		{"first start fails on one host", []step{unfit}, "b", plan.CauseFirstStart},
		{"restart after a crash fails on one host", []step{start, unfit}, "b", plan.CauseCrash},
		{"crash", nil, "a", plan.CauseCrash},
		{"reboot", []step{boot}, "a", plan.CauseHostReboot},
		{"crash after a reboot", []step{boot, start}, "a", plan.CauseCrash},
		{"host lost", []step{gone("a")}, "b", plan.CauseFailover},
		{"host gives the guest up", []step{left}, "b", plan.CauseFailover},
		{"crash after a failover", []step{gone("a"), start}, "a", plan.CauseCrash},
		{"crash after a move lost its destination", []step{move, gone("b")}, "a", plan.CauseCrash},
		{"restart", []step{power(PowerRestart)}, "a", plan.CauseRestart},
		{"restart on another host", []step{power(PowerRestart), left}, "b", plan.CauseRestart},
		{"host lost during a restart", []step{power(PowerRestart), gone("a")}, "b", plan.CauseFailover},
		{"crash after a restart", []step{power(PowerRestart), start}, "a", plan.CauseCrash},
		{"stop and start", []step{power(PowerOff), left, power(PowerOn)}, "b", plan.CauseUser},
		{"host lost during a stop", []step{power(PowerOff), gone("a"), power(PowerOn)}, "b", plan.CauseUser},
		{"crash after a cancelled stop", []step{power(PowerOff), power(PowerOn)}, "a", plan.CauseCrash},
		{"failover drill", []step{drill(DrillFailover, "scada")}, "a", plan.CauseDrill},
		{"second loss in a drill", []step{drill(DrillFailover, "scada"), start}, "a", plan.CauseCrash},
		{"drill of another guest", []step{drill(DrillFailover, "main1")}, "a", plan.CauseCrash},
		{"move drill", []step{drill("move", "scada")}, "a", plan.CauseCrash},
		{"power drill", []step{drill(DrillPower, "a"), gone("a")}, "b", plan.CauseDrill},
		{"hang drill", []step{drill(DrillHang, "a"), boot}, "a", plan.CauseDrill},
		{"drill of another host", []step{drill(DrillPower, "b"), gone("a")}, "b", plan.CauseFailover},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := site(t).place("scada", "a")
			if got := l.state.Guests["scada"].StartCause; got != plan.CauseFirstStart {
				t.Errorf("first StartCause = %q; want %q", got, plan.CauseFirstStart)
			}
			for _, do := range tt.steps {
				do(l)
			}
			l.place("scada", tt.on)
			e := l.state.Events[len(l.state.Events)-1]
			if got := l.state.Guests["scada"].StartCause; got != tt.want || e.Kind != EventGuestAssigned ||
				e.Cause != tt.want {
				t.Errorf("StartCause = %q, event %+v; want the cause %q in both", got, e, tt.want)
			}
		})
	}
}

func TestMoveCauseDependsOnRequester(t *testing.T) {
	for _, tt := range []struct {
		by    Requester
		cause plan.Cause
		code  Code
		want  plan.Cause
	}{
		{operator, "", "", plan.CauseUser},
		{asHost("a"), plan.CauseEvacuation, "", plan.CauseEvacuation},
		{engineer, plan.CauseDrill, "", plan.CauseDrill},
		{operator, plan.CauseDrill, NotAllowed, ""},
		{engineer, plan.CauseEvacuation, NotAllowed, ""},
		{asHost("a"), plan.CauseCrash, Malformed, ""},
		{asHost("a"), "whim", Malformed, ""},
	} {
		l := site(t).place("scada", "a")
		l.do(asHost("c"), Command{
			HoldDrill: &HoldDrill{Number: 1, Kind: "move", Target: "scada", RequestedBy: engineer},
		})
		r := l.try(tt.by, Command{
			BeginMove: &BeginMove{ID: "scada-2", Guest: "scada", To: "b", Epoch: 1, Cause: tt.cause,
				Reason: "evacuate"},
		})
		e := l.state.Events[len(l.state.Events)-1]
		if got := l.state.Moves["scada"].Cause; r.Code != tt.code || got != tt.want || e.Cause != tt.want {
			t.Errorf("BeginMove by %s with the cause %q = %q, cause %q, event %+v; want %q, cause %q",
				tt.by.Name, tt.cause, r.Code, got, e, tt.code, tt.want)
		}
	}
}

func TestEventWithoutAReasonEndsWithItsStatement(t *testing.T) {
	l := site(t).place("scada", "a").move("scada", "b").ready("scada")
	l.do(asHost("b"), Command{FinishMove: &FinishMove{ID: l.state.Moves["scada"].ID, Outcome: plan.Moved}})
	for _, e := range l.state.Events {
		if strings.HasSuffix(e.Text, ": ") {
			t.Errorf("the event %q ends with a colon", e.Text)
		}
	}
}
