package replicated

import "testing"

func TestExactlyOneLogOfASiteSupersedesAnother(t *testing.T) {
	first := Lineage{Origin: "5e", ID: "5e", Incarnation: 1000}
	wrongClock := Lineage{Origin: "5e", ID: "11", Incarnation: first.NextIncarnation(-7)}
	sameSecond := Lineage{Origin: "5e", ID: "22", Incarnation: first.NextIncarnation(1001)}
	later := Lineage{Origin: "5e", ID: "00", Incarnation: first.NextIncarnation(2000)}
	logs := []Lineage{first, wrongClock, sameSecond, later}
	for i, a := range logs {
		for j, b := range logs {
			if got := a.Supersedes(b); got != (i > j) {
				t.Errorf("%+v.Supersedes(%+v) = %v", a, b, got)
			}
		}
		for _, other := range []Lineage{{}, {Origin: "6f", ID: "6f", Incarnation: 1500}} {
			if a.Supersedes(other) || other.Supersedes(a) {
				t.Errorf("%+v and %+v are ordered, but are not logs of one site", a, other)
			}
		}
	}
}

func TestSameMachine(t *testing.T) {
	known := []string{"a", "b", "usb"}
	for _, c := range []struct {
		what  string
		ports []string
		want  bool
	}{
		{"a port appears late", []string{"a"}, true},
		{"a card was replaced", []string{"a", "x", "usb"}, true},
		{"only the port to the BMC matches", []string{"x", "y", "usb"}, false},
		{"half of the ports match", []string{"x", "usb"}, false},
		{"no ports", nil, false},
	} {
		if got := SameMachine(known, c.ports); got != c.want {
			t.Errorf("%s: SameMachine() = %v; want %v", c.what, got, c.want)
		}
	}
}

// A host that was removed earlier has no Raft member that the command could name.
func TestReplaceHostRetiresTheAdmittedMachine(t *testing.T) {
	l := site(t)
	l.do(asHost("a"), Command{AdmitBoot: &AdmitBoot{Host: "c", Boot: "old", Member: "c/01"}})
	l.do(operator, Command{ReplaceHost: &ReplaceHost{Host: "c"}})
	for sender, want := range map[Identity]bool{
		{Member: "c/01", Boot: "rebooted"}:   true,
		{Member: "c/memory-02", Boot: "old"}: true,
		{Member: "c/03", Boot: "new"}:        false,
	} {
		if got := l.state.Retired("c", sender); got != want {
			t.Errorf("Retired(%+v) = %v; want %v", sender, got, want)
		}
	}
	if r := l.try(asHost("c"), Command{Boot: "old", ReportLevel: &ReportLevel{Host: "c", Level: 1}}); r.Code != Stale {
		t.Errorf("a command of the replaced machine = %+v; want %s", r, Stale)
	}
}

func TestRecoveredLogIgnoresItsPredecessor(t *testing.T) {
	l := site(t)
	l.do(asHost("a"), Command{BeginSite: &BeginSite{ID: "5e"}})
	l.place("scada", "b")
	l.do(asHost("a"), Command{BeginSite: &BeginSite{ID: "6f", Replaces: "5e", Unconfirmed: []string{"b"}}})
	stopped := Command{Log: "5e", ReportStopped: &ReportStopped{Host: "b", Guest: "scada", Epoch: 1}}
	if r := l.try(asHost("b"), stopped); r.Code != Stale {
		t.Errorf("a report for the superseded log = %+v; want %s", r, Stale)
	}
	restart := Command{Assign: &Assign{Guest: "scada", To: "b", Epoch: l.state.Guests["scada"].Epoch}}
	if r := l.try(asHost("b"), restart); r.Code != MayStillRun {
		t.Errorf("a restart before SettleLog = %+v; want %s", r, MayStillRun)
	}
	l.do(asHost("a"), Command{SettleLog: &SettleLog{ID: "6f"}})
	l.do(asHost("b"), restart)
	if got := l.state.Guests["scada"].Instance; got <= lostEpochs {
		t.Errorf("the first instance after the recovery has the epoch %d, which the lost entries may have used", got)
	}
}
