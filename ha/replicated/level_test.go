package replicated

import (
	"reflect"
	"strings"
	"testing"
)

// newRelease makes FinishMove a kind that came with feature level 2 until the test ends.
func newRelease(t *testing.T) {
	for i, k := range kindsOfCommand {
		if k.set(Command{FinishMove: &FinishMove{}}) {
			kindsOfCommand[i].level = 2
			t.Cleanup(func() { kindsOfCommand[i].level = 1 })
		}
	}
}

func TestHostsOfTwoReleasesHoldOneStateForOneLog(t *testing.T) {
	newRelease(t)
	l := site(t).place("scada", "a").move("scada", "b")
	newer, older := l.state, l.state
	finish := Command{By: hostOrder("b"), FinishMove: &FinishMove{ID: "scada-2", Outcome: Moved}}
	newer, said := Apply(newer, finish)
	older, _ = Apply(older, Command{By: hostOrder("b")}) // to the older release the command is empty
	if said.Code != UpdateRequired || !reflect.DeepEqual(newer.Guests, older.Guests) {
		t.Errorf("the newer release answers %q and holds %+v; want a refusal, and the older one's %+v", said.Code, newer.Guests, older.Guests)
	}
}

func TestTheFeatureLevelRisesWhenEveryHostCanDoIt(t *testing.T) {
	newRelease(t)
	l := site(t).place("scada", "a").move("scada", "b")
	for _, host := range []string{"a", "b", "c"} {
		l.do(hostOrder(host), Command{ReportLevel: &ReportLevel{Host: host, Level: 2}})
	}
	if r := l.try(hostOrder("a"), Command{SetLevel: &SetLevel{Level: 2}}); r.Code != NotAllowed || !strings.Contains(r.Text, "host w can do the feature level 1") {
		t.Errorf("level 2 while host w cannot do it: %q %s; want it refused", r.Code, r.Text)
	}
	l.do(hostOrder("w"), Command{ReportLevel: &ReportLevel{Host: "w", Level: 2}})
	l.do(hostOrder("a"), Command{SetLevel: &SetLevel{Level: 2}})
	l.do(hostOrder("b"), Command{FinishMove: &FinishMove{ID: "scada-2", Outcome: Moved}})
	if err := l.state.understoodAt(1); err == nil || !strings.Contains(err.Error(), "update this host") {
		t.Errorf("a host of level 1 says %v; want it to stop applying", err)
	}
	if r := l.try(hostOrder("a"), Command{SetLevel: &SetLevel{Level: 1}}); r.Code != Stale {
		t.Errorf("level 1 after 2: %q; want it refused", r.Code)
	}
}
