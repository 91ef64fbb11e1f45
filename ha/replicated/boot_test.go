package replicated

import (
	"testing"
)

// A spare machine with host a's disk has taken over as host a. The previous machine returns and finds that it runs no
// guest. Its report of that must not count.
func TestOnlyAdmittedBootMayPropose(t *testing.T) {
	l := site(t)
	l.do(asHost("b"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "spare"}})
	l.place("scada", "a")
	report := Command{Boot: "former", ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: 1}}
	if r := l.try(asHost("a"), report); r.Code != Stale || l.state.Guests["scada"].MayRun["a"] != 1 {
		t.Errorf("ReportStopped from the previous machine: %q, may run %v; want it refused",
			r.Code, l.state.Guests["scada"].MayRun)
	}
	report.Boot = "spare"
	l.do(asHost("a"), report)
}

// A duplicate AdmitBoot is committed late, after the host has had other boots. The current machine must keep its
// leases.
func TestALateAdmissionOfABootIsStale(t *testing.T) {
	l := site(t)
	admit := func(boot string) AdmitBoot {
		c := AdmitBoot{Host: "a", Boot: boot, Hardware: []string{"port"}, PrevIndex: l.state.Hosts["a"].BootIndex}
		l.do(asHost("w"), Command{AdmitBoot: &c})
		return c
	}
	first := admit("first")
	spare := admit("spare")
	admit("first")
	for _, late := range []AdmitBoot{spare, {Host: "a", Boot: "third", PrevIndex: first.PrevIndex}} {
		if r := l.try(asHost("w"), Command{AdmitBoot: &late}); r.Code != Stale || l.state.Hosts["a"].Boot != "first" {
			t.Errorf("admitted is %q after %+v, the answer %q; want the first boot, and the late one stale",
				l.state.Hosts["a"].Boot, late, r.Code)
		}
	}
}

// Host a changed from a server to a witness. A witness requests no lease, so the cluster never records its new boot ID.
// Its commands must still be accepted, so that it can place guests as the leader.
func TestFormerServerMayPropose(t *testing.T) {
	l := site(t)
	l.do(asHost("b"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "server"}})
	l.do(asHost("b"), Command{AddHost: &AddHost{HostSpec: HostSpec{Name: "a", Role: Witness}}})
	place := Command{Boot: "witness", Assign: &Assign{Guest: "scada", To: "b"}}
	if r := l.try(asHost("a"), place); !r.OK() {
		t.Errorf("the witness places a guest: %s; want success", r.Text)
	}
}

// A host's new machine may run an older release, so the feature level of the previous machine no longer counts.
func TestNewBootResetsFeatureLevel(t *testing.T) {
	l := site(t)
	l.do(asHost("w"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "first"}})
	l.do(asHost("a"), Command{Boot: "first", ReportLevel: &ReportLevel{Host: "a", Level: MaxLevel}})
	l.do(asHost("w"), Command{
		AdmitBoot: &AdmitBoot{Host: "a", Boot: "second", PrevIndex: l.state.Hosts["a"].BootIndex},
	})
	if least, host := l.state.LeastLevel(); least == MaxLevel {
		t.Errorf("LeastLevel() = %d, %s; want it unknown until the new machine reports its level", least, host)
	}
}
