package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// leading returns an agent on the witness that became the leader at 1 s and is in contact with the given hosts.
func leading(t *testing.T, l *log, contact ...string) *bench {
	b := newBench(t, l, "w")
	b.agent = New(Config{Self: "w", Role: replicated.Witness, Timing: DefaultTiming()}, 0)
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 1})
	for _, host := range contact {
		b.step(1*s, LeaseRequested{Host: host, AskedAt: 1, Verified: true})
	}
	return b
}

func TestExplainNamesWhatDelaysAGuest(t *testing.T) {
	refused := func(o plan.Outcome) *log {
		l := site(t).place("scada", "a").move("scada", "b").ready("scada")
		l.do(asHost("a"), replicated.Command{
			FinishMove: &replicated.FinishMove{ID: "scada-2", Outcome: o, Reason: "needs 1.4x the link"},
		})
		return l
	}
	tests := []struct {
		name    string
		given   *log
		contact []string
		term    string
		why     string // expected substring of Explanation.Text
	}{
		{"a refused move", refused(plan.Refused), []string{"a", "b"}, "refused",
			"needs 1.4x the link (the move is retried when"},
		{"a rolled-back move", refused(plan.RolledBack), []string{"a", "b"}, "back-off",
			"attempt 2 follows after a delay"},
		{"a move in progress", site(t).place("scada", "a").move("scada", "b"), []string{"a", "b"}, "moving",
			"the guest is being moved to host b (move scada-2, phase preparing)"},
		{"an unreachable host", site(t).place("scada", "a"), []string{"b"}, "failover-delay", "host a is unreachable"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := leading(t, tt.given, tt.contact...)
			at := 2 * s
			if tt.term == "failover-delay" {
				at = 5 * s
			}
			e, err := b.agent.Explain(at, "scada")
			if err != nil {
				t.Fatal(err)
			}
			named := slices.ContainsFunc(e.Terms, func(x plan.Term) bool { return x.Name == tt.term }) ||
				slices.ContainsFunc(e.Blockers, func(r plan.Reason) bool { return r.Name == tt.term })
			if !named || !strings.Contains(e.Text(), tt.why) {
				t.Errorf("Explain() = %+v; want %s with %q", e, tt.term, tt.why)
			}
		})
	}
}

func TestExplainUnknownGuestAndFollower(t *testing.T) {
	b := newBench(t, site(t), "a")
	if _, err := b.agent.Explain(0, "missing"); err == nil ||
		!strings.Contains(err.Error(), "see `bumpless guest list`") {
		t.Errorf("Explain(missing) = %v; want a hint to `bumpless guest list`", err)
	}
	b.step(1*s, StateChanged{State: b.state})
	e, err := b.agent.Explain(1*s, "scada")
	if err != nil || !slices.ContainsFunc(e.Terms, func(x plan.Term) bool { return x.Name == "not-leader" }) {
		t.Errorf("Explain() = %+v, %v on a follower; want the term not-leader", e, err)
	}
}

// The summary is what `bumpless status` shows of this host.
func TestSummaryShowsLeaseAndWatchdog(t *testing.T) {
	l := site(t).place("scada", "a")
	b := newBench(t, l, "a")
	if v := b.agent.Summary(0); v.Leased || v.Leader || v.LastLeaseAge != nil {
		t.Errorf("Summary() = %+v at the start; want no lease", v)
	}
	b.step(1*s, GuestsObserved{Asked: 1 * s, Instances: []Observed{{Guest: "scada", Epoch: 1, Status: Running}}})
	b.lease(1 * s)
	b.step(1*s, LeadershipChanged{Leader: true, Term: 1})
	b.step(1500*time.Millisecond, LeaseRequested{Host: "b", AskedAt: 9, Verified: true})
	v := b.agent.Summary(2 * s)
	if !v.Leased || v.LeaseLeft != 2*s || !v.Leader || len(v.Instances) != 1 ||
		v.Index != l.state.Index || v.NeedIndex != l.state.Index {
		t.Errorf("Summary() = %+v; want a lease for 2 s more and one instance", v)
	}
	if v.LastLeaseAge["b"] != 500*time.Millisecond || v.LastLeaseAge["c"] != s || len(v.LastLeaseAge) != 3 {
		t.Errorf("LastLeaseAge = %v; want b for 0.5 s, c for 1 s since the election", v.LastLeaseAge)
	}
	if late := b.agent.Summary(4 * s); late.Leased {
		t.Errorf("Summary() = %+v at the lease's end; want none", late)
	}
}

// The daemon drops an action while another action with the same key is in progress. Different actions must therefore
// have different keys, and equivalent actions must have the same key.
func TestDifferentActionsHaveDifferentKeys(t *testing.T) {
	m := replicated.Move{ID: "g-2", Guest: "g"}
	list := []Action{AskLease{AskedAt: 1}, AskLease{AskedAt: 2}, GrantLease{Host: "a", AskedAt: 1},
		GrantLease{Host: "b", AskedAt: 1}, RefuseLease{Host: "a", AskedAt: 1},
		StartGuest{Guest: "g", Epoch: 1}, StartGuest{Guest: "g", Epoch: 2}, KillGuest{Guest: "g", Epoch: 1},
		Permit{}, PrepareIncoming{Move: m}, ExpectMove{Move: m}, RunMove{Move: m},
		AllowStop{Move: "g-2"}, AbortMove{Move: "g-2"}, ResumeSource{Guest: "g", Epoch: 1},
		Propose{ProposalKey: "gone/a"}, Propose{ProposalKey: "gone/b"}, Fence{Host: "a"}, Fence{Host: "b"},
		ReadPower{Host: "a"}, ReadPower{Host: "b"}, SwitchOn{Host: "a"}, SwitchOn{Host: "b"}}
	seen := map[string]Action{}
	for _, a := range list {
		if other, twice := seen[a.Key()]; twice {
			t.Errorf("%#v and %#v share the key %q", a, other, a.Key())
		}
		seen[a.Key()] = a
	}
	if (Permit{Until: 1}).Key() != (Permit{}).Key() ||
		(KillGuest{Guest: "g", Epoch: 1, Why: "x"}).Key() != (KillGuest{Guest: "g", Epoch: 1}).Key() {
		t.Error("equivalent actions have different keys")
	}
}
