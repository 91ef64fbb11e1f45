package agent

import (
	"testing"

	"bumpless/ha/replicated"
)

// Host a was restarted twice. The request of the first boot was under way for long, and
// is taken for the newest one's.
func TestAHostIsNotLockedOutByALateRequestOfItsFormerBoot(t *testing.T) {
	l := site(t)
	b := newBench(t, l, "w")
	b.step(0, StateChanged{State: l.state})
	b.step(0, LeadershipChanged{Leader: true, Term: 1})
	ask := func(at, boot string) []Action {
		return b.step((&player{log: l}).duration(at), LeaseRequested{Host: "a", Verified: true, Boot: boot, Hardware: []string{"port"}})
	}
	l.do(hostOrder("w"), replicated.Command{AdmitBoot: &replicated.AdmitBoot{Host: "a", Boot: "third", Hardware: []string{"port"}}})
	l.do(hostOrder("w"), replicated.Command{AdmitBoot: &replicated.AdmitBoot{Host: "a", Boot: "second", Hardware: []string{"port"}, PrevIndex: l.state.Hosts["a"].BootIndex}})
	b.step(0, StateChanged{State: l.state})
	if n := len(find[Propose](ask("1s", "third"))); n != 0 {
		t.Errorf("%d proposals while the other boot may hold a lease; want none", n)
	}
	if n := len(find[Propose](ask("11s", "third"))); n != 1 {
		t.Errorf("%d proposals to admit the boot after the waiting period; want one", n)
	}
}
