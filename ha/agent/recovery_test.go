package agent

import (
	"slices"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// placed reports whether the leader proposes an Assign at the given time, when hosts a and b request leases.
func (b *bench) placed(at time.Duration) bool {
	var actions []Action
	for _, e := range []Event{Tick{}, LeaseRequested{Host: "a", AskedAt: at, Verified: true},
		LeaseRequested{Host: "b", AskedAt: at, Verified: true}} {
		if r, ok := e.(LeaseRequested); ok {
			r.Applied = b.state.Site.ID
			e = r
		}
		actions = append(actions, b.step(at, e)...)
	}
	for _, p := range find[Propose](actions) {
		if p.Command.SettleLog != nil {
			b.do(asHost("a"), replicated.Command{SettleLog: p.Command.SettleLog})
			actions = append(actions, b.step(at, StateChanged{State: b.state})...)
		}
	}
	return slices.ContainsFunc(find[Propose](actions), func(p Propose) bool { return p.Command.Assign != nil })
}

func TestBootstrapWaitsForOldLeases(t *testing.T) {
	period := DefaultTiming().FailoverDelay()
	for _, c := range []struct {
		what        string
		unconfirmed []string
		want        time.Duration // time of the first placement
	}{
		{"all hosts have confirmed that they run no guests", nil, 7 * s},
		{"host c was unreachable", []string{"c"}, s + period},
	} {
		b := newBench(t, site(t), "a")
		b.do(asHost("a"), replicated.Command{BeginSite: &replicated.BeginSite{ID: "5e", Unconfirmed: c.unconfirmed}})
		b.step(s, StateChanged{State: b.state})
		b.step(s, LeadershipChanged{Leader: true, Term: 1})
		for at := s; ; at += s / 2 {
			if b.placed(at) {
				if at < c.want || at > c.want+s {
					t.Errorf("%s: a guest is placed at %v; want %v", c.what, at, c.want)
				}
				break
			}
			if at > time.Minute {
				t.Fatalf("%s: no guest is placed within a minute", c.what)
			}
		}
	}
}

func TestRemovedHostIsExcluded(t *testing.T) {
	l := site(t).place("scada", "c")
	remove := replicated.Command{RemoveHost: &replicated.RemoveHost{Host: "c"}}
	if r := l.try(operator, remove); r.Code != replicated.MayStillRun {
		t.Errorf("RemoveHost where a guest runs = %+v; want %s", r, replicated.MayStillRun)
	}
	l.do(asHost("c"), replicated.Command{ReportStopped: &replicated.ReportStopped{Host: "c", Guest: "scada", Epoch: 1}})
	l.do(operator, remove)
	b := newBench(t, l, "a")
	b.step(s, StateChanged{State: l.state})
	b.step(s, LeadershipChanged{Leader: true, Term: 1})
	if refused := find[RefuseLease](b.step(s,
		LeaseRequested{Host: "c", AskedAt: 7, Verified: true})); len(refused) != 1 {
		t.Errorf("a removed host's request for a lease is answered with %v; want a refusal", b.actions)
	}
	if r := l.try(operator,
		replicated.Command{SetMaintenance: &replicated.SetMaintenance{Host: "c"}}); r.Code != replicated.NotInService {
		t.Errorf("resume of a removed host = %+v; want %s", r, replicated.NotInService)
	}
	if r := l.try(asHost("a"), replicated.Command{Assign: &replicated.Assign{Guest: "scada", To: "c", Epoch: 1,
		Reason: "test"}}); r.Code != replicated.NotInService {
		t.Errorf("Assign to a removed host = %+v; want %s", r, replicated.NotInService)
	}
	l.do(operator, replicated.Command{
		AddHost: &replicated.AddHost{HostSpec: replicated.HostSpec{Name: "c", Role: replicated.Server, MemoryMiB: 4096},
			LogAddresses: []string{"10.0.0.3:7001"}},
	})
	if got := l.state.Hosts["c"]; got.Service != plan.InService || len(got.LogAddresses) != 1 {
		t.Errorf("after AddHost host c is %+v; want it in service, with its address", got)
	}
}

// Host b was partitioned while an operator declared it dead and recovered the site from an older Raft log. Host b has
// applied entries that are now lost, so it must kill its instance.
func TestHostFollowsRecoveredCluster(t *testing.T) {
	old := site(t)
	old.do(asHost("a"), replicated.Command{BeginSite: &replicated.BeginSite{ID: "5e"}})
	old.place("main1", "b")
	renewed := &log{t: t, state: old.state}
	for range 20 {
		old.do(operator, replicated.Command{SetMaintenance: &replicated.SetMaintenance{Host: "c", On: true}})
		old.do(operator, replicated.Command{SetMaintenance: &replicated.SetMaintenance{Host: "c"}})
	}
	b := newBench(t, old, "b")
	b.lease(1 * s)
	instances := []Observed{{Guest: "main1", Epoch: 1, Status: Running, RunsIsolated: true}}
	b.step(2*s, GuestsObserved{Asked: 2 * s, Instances: instances})

	renewed.do(asHost("a"), replicated.Command{BeginSite: &replicated.BeginSite{ID: "6f", Replaces: "5e"}})
	renewed.do(asHost("a"), replicated.Command{
		HostGone: &replicated.HostGone{Host: "b", Proof: replicated.ConfirmedOff,
			Instances: map[string]uint64{"main1": 1}},
	})
	renewed.place("main1", "a")
	b.log = renewed
	b.lease(60 * s)
	if n := len(find[KillGuest](b.step(61*s, GuestsObserved{Asked: 61 * s, Instances: instances}))); n != 1 {
		t.Errorf("%d kills of the instance that the recovered state does not allow; want one", n)
	}
	b.step(62*s, StateChanged{State: old.state}) // a late state from before the recovery
	if got := b.agent.State().Site.ID; got != "6f" {
		t.Errorf("the agent uses the state of site %q; want 6f", got)
	}
}

// recovered returns a site in which main1 and scada run on host b, and the same site after a recovery on host a.
func recovered(t *testing.T) (old, renewed *log) {
	old = site(t)
	old.do(asHost("a"), replicated.Command{BeginSite: &replicated.BeginSite{ID: "5e"}})
	old.place("main1", "b").place("scada", "b")
	renewed = &log{t: t, state: old.state}
	renewed.do(asHost("a"), replicated.Command{
		BeginSite: &replicated.BeginSite{ID: "6f", Replaces: "5e", Unconfirmed: []string{"b"}},
	})
	return old, renewed
}

// Host b learns of the recovery from a third host, and cannot reach the recovered host.
func TestHostWithASupersededLogStopsItsInstances(t *testing.T) {
	old, renewed := recovered(t)
	b := newBench(t, old, "b")
	b.lease(1 * s)
	instances := []Observed{
		{Guest: "main1", Epoch: 1, Status: Running, RunsIsolated: true},
		{Guest: "scada", Epoch: 1, Status: Running},
	}
	b.step(1*s, GuestsObserved{Asked: 1 * s, Instances: instances})
	kills := find[KillGuest](b.step(2*s, LogChanged{Log: renewed.state.Site.Lineage}))
	if len(kills) != 1 || kills[0].Guest != "scada" {
		t.Errorf("the host kills %v at once; want the instance that needs a lease", kills)
	}
	b.step(3*s, GuestsObserved{Asked: 3 * s, Instances: instances[:1]})
	if b.lease(4 * s); b.agent.Summary(4 * s).Leased {
		t.Error("the host accepts a lease under the superseded log")
	}
	kills = find[KillGuest](b.step(2*s+DefaultTiming().FailoverDelay(), Tick{}))
	if len(kills) != 1 || kills[0].Guest != "main1" {
		t.Errorf("the host kills %v after the failover delay; want the remaining instance", kills)
	}
}

func TestRecoveredLogKeepsOnlyTheInstancesThatItAllows(t *testing.T) {
	old, renewed := recovered(t)
	b := newBench(t, old, "b")
	b.lease(1 * s)
	b.log = renewed
	b.lease(2 * s)
	kills := find[KillGuest](b.step(time.Minute, GuestsObserved{Asked: time.Minute, Instances: []Observed{
		{Guest: "main1", Epoch: 1, Status: Running, RunsIsolated: true},
		{Guest: "main2", Epoch: 5_000_000, Status: Running, RunsIsolated: true}, // from another recovered log
	}}))
	if len(kills) != 1 || kills[0].Guest != "main2" {
		t.Errorf("the host kills %v; want only main2", kills)
	}
}

func TestLeaderRefusesLeasesToStrangers(t *testing.T) {
	old, l := recovered(t)
	l.do(operator, replicated.Command{ReplaceHost: &replicated.ReplaceHost{Host: "c", Members: []string{"c/01"}}})
	b := newBench(t, l, "a")
	b.step(s, StateChanged{State: l.state})
	b.step(s, LeadershipChanged{Leader: true, Term: 1})
	own := l.state.Site.Lineage
	for _, c := range []struct {
		what, applied string
		sender        replicated.Identity
		want          int
	}{
		{"a replaced machine", own.ID, replicated.Identity{Log: own, Member: "c/01"}, 0},
		{"a superseded log", own.ID, replicated.Identity{Log: old.state.Site.Lineage, Member: "c/02"}, 0},
		{"a host that has not applied the recovery", "", replicated.Identity{Log: own, Member: "c/02"}, 0},
		{"the new machine", own.ID, replicated.Identity{Log: own, Member: "c/02"}, 1},
	} {
		e := LeaseRequested{Host: "c", Verified: true, Sender: c.sender, Applied: c.applied}
		if got := len(find[GrantLease](b.step(2*s, e))); got != c.want {
			t.Errorf("%s gets %d leases; want %d", c.what, got, c.want)
		}
	}
}
