package agent

import (
	"testing"

	"bumpless/ha/replicated"
)

// Host a rebooted twice. A lease request from the earlier boot was delayed in the network, so the leader recorded that
// boot's ID as the host's current one.
func TestLateRequestDoesNotLockOutHost(t *testing.T) {
	l := site(t)
	b := newBench(t, l, "w")
	b.step(0, StateChanged{State: l.state})
	b.step(0, LeadershipChanged{Leader: true, Term: 1})
	ask := func(at, boot string) []Action {
		return b.step((&player{log: l}).duration(at),
			LeaseRequested{Host: "a", Verified: true, Sender: replicated.Identity{Boot: boot}, Hardware: []string{"port"}})
	}
	l.do(asHost("w"), replicated.Command{
		AdmitBoot: &replicated.AdmitBoot{Host: "a", Boot: "third", Hardware: []string{"port"}},
	})
	l.do(asHost("w"), replicated.Command{
		AdmitBoot: &replicated.AdmitBoot{Host: "a", Boot: "second", Hardware: []string{"port"},
			PrevIndex: l.state.Hosts["a"].BootIndex},
	})
	b.step(0, StateChanged{State: l.state})
	if n := len(find[Propose](ask("1s", "third"))); n != 0 {
		t.Errorf("%d proposals while the other boot may hold a lease; want none", n)
	}
	if n := len(find[Propose](ask("11s", "third"))); n != 1 {
		t.Errorf("%d proposals to admit the boot after the failover delay; want one", n)
	}
}
