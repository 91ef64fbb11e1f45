package agent

import (
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// saved returns a leader in whose cluster state host c has gone through the given power-saving states.
func saved(t *testing.T, to ...plan.Sleep) *bench {
	b := leading(t, site(t), "a", "b")
	b.agent.cfg.Wakes = map[string]bool{"c": true}
	for _, s := range to {
		b.do(asHost("a"), replicated.Command{SaveHost: &replicated.SaveHost{Host: "c", To: s}})
	}
	return b
}

func TestASleepingHostIsSwitchedOffOnce(t *testing.T) {
	b := saved(t, plan.Emptying, plan.Asleep)
	first := find[PowerDown](b.step(10*s, StateChanged{State: b.state}))
	if len(first) != 1 || first[0].Host != "c" {
		t.Fatalf("the leader emits %+v; want host c switched off", first)
	}
	if again := find[PowerDown](b.step(11*s, Tick{})); len(again) != 0 {
		t.Errorf("PowerDown was repeated after 1 s: %+v", again)
	}
	b.step(12*s, FenceResult{Host: "c", AskedAt: first[0].AskedAt, Off: true})
	if again := find[PowerDown](b.step(60*s, Tick{})); len(again) != 0 {
		t.Errorf("a host that is off is switched off again: %+v", again)
	}
}

func TestWokenHostReturnsToService(t *testing.T) {
	b := saved(t, plan.Emptying, plan.Asleep, plan.Waking)
	if on := find[SwitchOn](b.step(10*s, StateChanged{State: b.state})); len(on) != 1 || on[0].Host != "c" {
		t.Fatalf("the leader emits %+v; want host c switched on", on)
	}
	back := func(at time.Duration) bool {
		for _, p := range find[Propose](b.step(at, LeaseRequested{Host: "c", AskedAt: at, Verified: true})) {
			if c := p.Command.SaveHost; c != nil && c.To == "" {
				return true
			}
		}
		return false
	}
	if back(11 * s) {
		t.Error("a lease request from before the boot returned the host to service")
	}
	if !back(30 * s) {
		t.Error("the host has booted, but did not return to service")
	}
}

// A leader does not switch itself off.
func TestAnIdleLeaderStaysOn(t *testing.T) {
	b := saved(t)
	st := &step{Agent: &b.agent, now: 10 * s}
	st.proposeSleepChange(plan.Proposal{Situation: plan.Consolidate, From: "w"})
	if len(st.actions) > 0 {
		t.Errorf("the leader proposed to put itself to sleep: %+v", st.actions)
	}
}
