package replicated

import "testing"

func TestMayForward(t *testing.T) {
	own, other := Requester{Name: "a", Role: RoleHost}, Requester{Name: "b", Role: RoleHost}
	user := Requester{Name: "erika", Role: "OPERATOR"}
	for _, c := range []struct {
		what    string
		command Command
		want    bool
	}{
		{"its own instance stopped", Command{By: own, ReportStopped: &ReportStopped{Host: "a"}}, true},
		{"another host's instance stopped", Command{By: own, ReportStopped: &ReportStopped{Host: "b"}}, false},
		{"another host's instance stopped, in a user's name",
			Command{By: user, ReportStopped: &ReportStopped{Host: "b"}}, false},
		{"in another host's name", Command{By: other, ReportStopped: &ReportStopped{Host: "b"}}, false},
		{"its health", Command{By: own, ReportHealth: &ReportHealth{Host: "a"}}, true},
		{"the end of its move", Command{By: own, FinishMove: &FinishMove{}}, true},
		{"the end of a move, in a user's name", Command{By: user, FinishMove: &FinishMove{}}, false},
		{"a user's move", Command{By: user, BeginMove: &BeginMove{}}, true},
		{"a move of its own", Command{By: own, BeginMove: &BeginMove{}}, false},
		{"a user's drain", Command{By: user, SetMaintenance: &SetMaintenance{}}, true},
		{"the end of a change of the timing", Command{By: own, SettleTiming: &SettleTiming{}}, false},
		{"the same in a user's name", Command{By: user, SettleTiming: &SettleTiming{}}, false},
		{"HostGone", Command{By: own, HostGone: &HostGone{}}, false},
		{"a user's configuration", Command{By: user, SetConfig: &SetConfig{}}, true},
		{"a configuration of its own", Command{By: own, SetConfig: &SetConfig{}}, false},
		{"a new start of the guest that only it may start", Command{By: own, Assign: &Assign{Guest: "scada", To: "a"}},
			true},
		{"the same in another host's name", Command{By: other, Assign: &Assign{Guest: "scada", To: "a"}}, false},
		{"the same in a user's name", Command{By: user, Assign: &Assign{Guest: "scada", To: "a"}}, false},
		{"its guest to another host", Command{By: own, Assign: &Assign{Guest: "scada", To: "b"}}, false},
		{"another host's guest to itself", Command{By: own, Assign: &Assign{Guest: "main1", To: "a"}}, false},
		{"a guest that runs nowhere to itself", Command{By: own, Assign: &Assign{Guest: "main2", To: "a"}}, false},
		{"a guest that is not known to itself", Command{By: own, Assign: &Assign{Guest: "x", To: "a"}}, false},
	} {
		l := site(t).place("scada", "a").place("main1", "b")
		if got := MayForward(l.state, "a", c.command); got != c.want {
			t.Errorf("%s: MayForward() = %v; want %v", c.what, got, c.want)
		}
	}
}
