package agent

import (
	"strings"
	"testing"

	"bumpless/ha/replicated"
)

func TestAssignNeedsLocalDisk(t *testing.T) {
	l := site(t).withDisk("scada").place("scada", "a").gone("a")
	assign := func(to string) replicated.Result {
		return l.try(asHost("w"), replicated.Command{
			Assign: &replicated.Assign{Guest: "scada", To: to, Epoch: l.state.Guests["scada"].Epoch, Reason: "test"},
		})
	}
	if r := assign("b"); r.Code != replicated.DiskElsewhere ||
		!strings.Contains(r.Text, "is only on host a; bring that host back") {
		t.Errorf("Assign to b = %+v; want it refused, host a named", r)
	}
	b := leading(t, l, "b", "c")
	e, err := b.agent.Explain(2*s, "scada")
	if err != nil || e.To != "" || !strings.Contains(e.Reason, "local disk is only on host a") {
		t.Errorf("Explain() = %+v, %v; want no host, and the disk as the reason", e, err)
	}
	if r := assign("a"); !r.OK() {
		t.Errorf("Assign to a = %+v; want success", r)
	}
}

// assigned returns the host on which a leader in contact with b and c places scada, or "" if it does not place it.
func assigned(t *testing.T, l *log) string {
	b := leading(t, l)
	var actions []Action
	for _, host := range []string{"b", "c"} {
		actions = append(actions, b.step(30*s, LeaseRequested{Host: host, AskedAt: 1, Verified: true})...)
	}
	for _, a := range append(actions, b.step(30*s, Tick{})...) {
		if p, ok := a.(Propose); ok && p.Command.Assign != nil && p.Command.Assign.Guest == "scada" {
			return p.Command.Assign.To
		}
	}
	return ""
}

func TestPlacementNeedsLocalDisk(t *testing.T) {
	lost := func(l *log) *log { return l.want("main1", false).want("main2", false).place("scada", "a").gone("a") }
	if to := assigned(t, lost(site(t))); to != "b" {
		t.Errorf("without a local disk it goes to %q; want b", to)
	}
	if to := assigned(t, lost(site(t).withDisk("scada"))); to != "" {
		t.Errorf("with a local disk on a lost host it goes to %q; want nowhere", to)
	}
}
