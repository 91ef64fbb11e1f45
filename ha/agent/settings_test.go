package agent

import (
	"testing"

	"bumpless/ha/plan"
)

func TestChangedSettingsTakeEffect(t *testing.T) {
	l := site(t).place("scada", "b")
	b := newBench(t, l, "a")
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	b.step(1*s, SettingsChanged{})
	if got := find[ReadPower](b.step(2*s, Tick{})); len(got) > 0 {
		t.Errorf("without fence devices, Step() = %v; want no ReadPower", got)
	}
	e := SettingsChanged{Fences: true, Automation: plan.Automation{RestoreAfter: s}}
	if got := find[ReadPower](append(b.step(3*s, e), b.step(3*s, Tick{})...)); len(got) == 0 {
		t.Error("after a fence device was added, Step() returns no ReadPower for an unreachable host")
	}
	if got := b.agent.Facts(3 * s).Automation; got.RestoreAfter != s {
		t.Errorf("Facts().Automation = %+v; want %+v", got, e.Automation)
	}
}
