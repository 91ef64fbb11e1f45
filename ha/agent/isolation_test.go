package agent

import (
	"testing"

	"bumpless/ha/plan"
)

// Host a was isolated for a minute while its guest kept running, and the policy then changes to auto. If the host
// accepted that without a lease, the leader could declare the live instance dead immediately, because the failover
// delay has already elapsed.
func TestAcceptPolicyNeedsLease(t *testing.T) {
	l := site(t)
	register := func(when plan.Failover) {
		spec := l.state.Guests["scada"].GuestSpec
		spec.Failover = when
		l.setSpec(spec)
	}
	register(plan.Fenced)
	l.place("scada", "a")
	b := newBench(t, l, "a")
	b.lease(1 * s)
	instances := []Observed{{Guest: "scada", Epoch: 1, Status: Running, RunsIsolated: true}}
	b.step(2*s, GuestsObserved{Asked: 2 * s, Instances: instances})
	register(plan.Auto)
	b.step(60*s, StateChanged{State: l.state})
	b.step(60*s, IsolationSet{Guest: "scada"})
	instances[0].RunsIsolated = false
	accepts := func(actions []Action) (n int) {
		for _, p := range find[Propose](actions) {
			if p.Command.AcceptPolicy != nil {
				n++
			}
		}
		return n
	}
	if n := accepts(b.step(61*s, GuestsObserved{Asked: 61 * s, Instances: instances})); n != 0 {
		t.Errorf("without a lease the host accepts %d times; want none", n)
	}
	b.step(62*s, GuestsObserved{Asked: 62 * s}) // killed
	b.lease(63 * s)
	if n := accepts(b.step(64*s, GuestsObserved{Asked: 64 * s, Instances: instances})); n != 1 {
		t.Errorf("with a lease it accepts %d times; want once", n)
	}
}
