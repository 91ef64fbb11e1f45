package replicated

import (
	"testing"
)

// A spare with host a's disk runs as host a. The former machine comes back and finds
// none of the spare's copies on itself.
func TestOnlyTheAdmittedMachineSpeaksForItsHost(t *testing.T) {
	l := site(t)
	l.do(hostOrder("b"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "spare"}})
	l.place("scada", "a")
	word := Command{Boot: "former", ReportStopped: &ReportStopped{Host: "a", Guest: "scada", Epoch: 1}}
	if r := l.try(hostOrder("a"), word); r.Code != Stale || l.state.Guests["scada"].MayRun["a"] != 1 {
		t.Errorf("the former machine says that scada has stopped: %q, may run %v; want it refused", r.Code, l.state.Guests["scada"].MayRun)
	}
	word.Boot = "spare"
	l.do(hostOrder("a"), word)
}

// The log repeats an admission long after it was judged, when the host has had other boots,
// and the same one again. The machine that runs now must not lose its leases for it.
func TestALateAdmissionOfABootIsStale(t *testing.T) {
	l := site(t)
	admit := func(boot string) AdmitBoot {
		c := AdmitBoot{Host: "a", Boot: boot, Hardware: []string{"port"}, PrevIndex: l.state.Hosts["a"].BootIndex}
		l.do(hostOrder("w"), Command{AdmitBoot: &c})
		return c
	}
	first := admit("first")
	spare := admit("spare")
	admit("first")
	for _, late := range []AdmitBoot{spare, {Host: "a", Boot: "third", PrevIndex: first.PrevIndex}} {
		if r := l.try(hostOrder("w"), Command{AdmitBoot: &late}); r.Code != Stale || l.state.Hosts["a"].Boot != "first" {
			t.Errorf("admitted is %q after %+v, the answer %q; want the first boot, and the late one stale", l.state.Hosts["a"].Boot, late, r.Code)
		}
	}
}

// Host a was a server, and is a witness now. A witness asks for no lease, so that no boot
// of it is admitted. It leads, and places guests.
func TestAServerThatBecameAWitnessStillSpeaks(t *testing.T) {
	l := site(t)
	l.do(hostOrder("b"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "server"}})
	l.do(hostOrder("b"), Command{AddHost: &AddHost{HostSpec: HostSpec{Name: "a", Role: Witness}}})
	place := Command{Boot: "witness", Assign: &Assign{Guest: "scada", To: "b"}}
	if r := l.try(hostOrder("a"), place); !r.OK() {
		t.Errorf("the witness places a guest: %s; want it carried out", r.Text)
	}
}

// The host's new machine may have an older release: the site is not raised to what the former
// one could do.
func TestANewMachineSaysItselfWhichLevelItCanDo(t *testing.T) {
	l := site(t)
	l.do(hostOrder("w"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "first"}})
	l.do(hostOrder("a"), Command{Boot: "first", ReportLevel: &ReportLevel{Host: "a", Level: MaxLevel}})
	l.do(hostOrder("w"), Command{AdmitBoot: &AdmitBoot{Host: "a", Boot: "second", PrevIndex: l.state.Hosts["a"].BootIndex}})
	if least, host := l.state.LeastLevel(); least == MaxLevel {
		t.Errorf("every host can do level %d, host %s among them; want the new machine's word first", least, host)
	}
}
