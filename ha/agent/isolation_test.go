package agent

import (
	"testing"

	"bumpless/ha/replicated"
)

// Host a was isolated for a minute, its guest ran on, and now the site file wants it to
// stop in such a case. While the host has no lease its word would let the leader take the
// copy for dead at once: that one has waited long enough already.
func TestAHostAcceptsOnlyUnderALeaseThatItsGuestNeedsOne(t *testing.T) {
	l := site(t).place("scada", "a")
	register := func(when replicated.Isolation) {
		spec := l.state.Guests["scada"].GuestSpec
		spec.WhenIsolated = when
		l.setSpec(spec)
	}
	register(replicated.RunIsolated)
	b := newBench(t, l, "a")
	b.lease(1 * s)
	copies := []Observed{{Guest: "scada", Epoch: 1, Status: Running, RunsIsolated: true}}
	b.step(2*s, GuestsObserved{Asked: 2 * s, Copies: copies})
	register(replicated.StopIsolated)
	b.step(60*s, StateChanged{State: l.state})
	b.step(60*s, IsolationMarked{Guest: "scada"})
	copies[0].RunsIsolated = false
	accepts := func(actions []Action) (n int) {
		for _, p := range find[Propose](actions) {
			if p.Command.AcceptIsolation != nil {
				n++
			}
		}
		return n
	}
	if n := accepts(b.step(61*s, GuestsObserved{Asked: 61 * s, Copies: copies})); n != 0 {
		t.Errorf("without a lease the host accepts %d times; want none", n)
	}
	b.step(62*s, GuestsObserved{Asked: 62 * s}) // killed
	b.lease(63 * s)
	if n := accepts(b.step(64*s, GuestsObserved{Asked: 64 * s, Copies: copies})); n != 1 {
		t.Errorf("with a lease it accepts %d times; want once", n)
	}
}
