package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// leaderOfB returns the leader a of a site in which b runs scada. b's last lease was granted at 2 s.
func leaderOfB(t *testing.T) *bench {
	l := site(t).place("scada", "b")
	b := newBench(t, l, "a")
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	b.step(2*s, LeaseRequested{Host: "b", AskedAt: 1, Verified: true})
	return b
}

func declaresGone(actions []Action) bool {
	for _, p := range find[Propose](actions) {
		if p.Command.HostGone != nil {
			return true
		}
	}
	return false
}

func TestReportOfOffNeedsTheSitesAgreement(t *testing.T) {
	frame := func(age time.Duration, periodic bool) Signs {
		return Signs{Frames: map[string]LastFrame{"scada": {Age: age, Lasts: s / 2, Periodic: periodic}}}
	}
	const early, late = 4 * s, 9 * s
	for _, tt := range []struct {
		name            string
		at              time.Duration
		survey          Survey
		fence, operator bool // whether the report counts
	}{
		{"no sign of life after the grace period", late, Survey{"c": {}}, true, true},
		{"no sign of life in the grace period", early, Survey{"c": {}}, false, false},
		{"the grace period has ended, but not the kill", 7500 * time.Millisecond, Survey{"c": {}}, false, false},
		{"a publisher has stopped with its host", early, Survey{"c": frame(s, true)}, true, false},
		{"a publisher stopped long before its host", early, Survey{"c": frame(time.Minute, true)}, false, false},
		{"occasional traffic has stopped", early, Survey{"c": frame(s, false)}, false, false},
		{"frames arrive", late, Survey{"c": frame(s/10, true)}, false, false},
		{"frames arrive at one of two hosts", late, Survey{"a": frame(s, true), "c": frame(0, true)}, false, false},
		{"frames come from a third host", late, Survey{"a": {Runs: []string{"scada"}}, "c": frame(0, true)}, true, true},
		{"the witness reaches its kernel", late, Survey{"c": {}, "w": {Reached: true}}, false, false},
		{"a server has only just begun to listen", late, Survey{"c": {Unsure: true}}, false, false},
		{"a server with a lease has not answered", late, Survey{"w": {}}, false, false},
	} {
		for e, want := range map[*Event]bool{
			new(Event(FenceResult{Host: "b", AskedAt: tt.at, Off: true, Survey: tt.survey})): tt.fence,
			new(Event(OffConfirmed{Host: "b", AskedAt: tt.at, Survey: tt.survey})):           tt.operator,
		} {
			b := leaderOfB(t)
			b.step(tt.at, LeaseRequested{Host: "c", AskedAt: 1, Verified: true})
			if got := declaresGone(b.step(tt.at+s/4, *e)); got != want {
				t.Errorf("%s: %T counts = %v; want %v", tt.name, *e, got, want)
			}
		}
	}
}

func TestRefusalNamesEvidenceThatMayBeForged(t *testing.T) {
	for address, signs := range map[string]Signs{
		"10.1.0.2":          {Reached: true, Address: "10.1.0.2"},
		"02:00:00:00:00:07": {Frames: map[string]LastFrame{"scada": {Source: "02:00:00:00:00:07", Lasts: s}}},
	} {
		r := leaderOfB(t).agent.unconfirmable(time.Hour, "b", Survey{"c": signs})
		if r == nil || !strings.Contains(r.Text, address) || !strings.Contains(r.Text, "disconnect it") {
			t.Errorf("unconfirmable() = %v; want a refusal with %s and the remedy", r, address)
		}
	}
}

// A spare that answers under the host's name must not keep an operator from confirming that the old machine is off.
func TestOnlyTheAdmittedMachineIsASignOfLife(t *testing.T) {
	b := leaderOfB(t)
	h := b.agent.state.Hosts["b"]
	h.Boot, h.Hardware = "first", []string{"02:00:00:00:00:01"}
	b.agent.state.Hosts["b"] = h
	for _, tt := range []struct {
		machine Machine
		want    bool
	}{
		{Machine{Boot: "first"}, true},
		{Machine{Boot: "rebooted", Hardware: h.Hardware}, true},
		{Machine{Boot: "spare", Hardware: []string{"02:00:00:00:00:02"}}, false},
	} {
		if got := b.agent.Disproves("b", Survey{"w": {Reached: true, Machine: tt.machine}}); got != tt.want {
			t.Errorf("Disproves() with %+v = %v; want %v", tt.machine, got, tt.want)
		}
	}
}

func TestElectionDoesNotRestartTheFailoverDelay(t *testing.T) {
	delay := DefaultTiming().FailoverDelay()
	for _, tt := range []struct {
		name    string
		learned SilencesLearned
		want    time.Duration // from the election until the failover
	}{
		{"silent for 4 s", SilencesLearned{3, map[string]time.Duration{"b": 4 * s}}, delay - 4*s},
		{"live hosts get time to ask", SilencesLearned{3, map[string]time.Duration{"b": time.Minute}}, s},
		{"learned in another term", SilencesLearned{2, map[string]time.Duration{"b": 4 * s}}, delay},
		{"learned about another host", SilencesLearned{3, map[string]time.Duration{"c": 4 * s}}, delay},
	} {
		l := site(t).place("scada", "b")
		b := newBench(t, l, "a")
		b.step(100*s, StateChanged{State: l.state})
		b.step(100*s, LeadershipChanged{Leader: true, Term: 3})
		if declaresGone(b.step(100*s, tt.learned)) || declaresGone(b.step(100*s+tt.want-1, Tick{})) ||
			!declaresGone(b.step(100*s+tt.want, Tick{})) {
			t.Errorf("%s: the failover does not begin %v after the election", tt.name, tt.want)
		}
		l.do(asHost("a"), replicated.Command{HostGone: b.agent.leader.hosts.get("b").pendingGone})
		b.step(100*s+tt.want, StateChanged{State: l.state})
		b.step(100*s+tt.want, LeaseRequested{Host: "a", AskedAt: 1, Verified: true})
		placed := find[Propose](b.step(100*s+tt.want, LeaseRequested{Host: "c", AskedAt: 1, Verified: true}))
		if !slices.ContainsFunc(placed, func(p Propose) bool { return p.Command.Assign != nil }) && tt.want < 6*s {
			t.Errorf("%s: the new leader still waits for b before it places guests", tt.name)
		}
	}
}

// isolatedWithFencedGuest returns host a, which has lost its lease and runs the fenced guest scada with epoch 1.
func isolatedWithFencedGuest(t *testing.T) *bench {
	l := site(t)
	spec := l.state.Guests["scada"].GuestSpec
	spec.Failover = plan.Fenced
	l.setSpec(spec)
	l.place("scada", "a")
	b := newBench(t, l, "a")
	instances := []Observed{{Guest: "scada", Epoch: 1, Status: Running, RunsIsolated: true}}
	b.step(1*s, GuestsObserved{Asked: 1 * s, Instances: instances})
	b.lease(1 * s)
	b.step(2*s, ClaimStored{Guest: "scada"})
	b.step(60*s, GuestsObserved{Asked: 60 * s, Instances: instances})
	return b
}

func TestPlacementStopsOnlyAnInstanceThatWasGivenUp(t *testing.T) {
	for _, tt := range []struct {
		name string
		p    Placement
		want bool
	}{
		{"taken over", Placement{Guest: "scada", Epoch: 2, MayRun: map[string]uint64{"b": 2}}, true},
		{"taken over, and being moved back", Placement{Guest: "scada", Epoch: 3, MayRun: map[string]uint64{"a": 3, "b": 2}},
			true},
		{"restarted here", Placement{Guest: "scada", Epoch: 2, MayRun: map[string]uint64{"a": 2}}, false},
		{"being moved", Placement{Guest: "scada", Epoch: 2, MayRun: map[string]uint64{"a": 1, "b": 2}}, false},
		{"older than the instance", Placement{Guest: "scada"}, false},
		{"same epoch in another site", Placement{Guest: "scada", Site: "other", Epoch: 1}, false},
		{"taken over in a superseded log", Placement{Guest: "scada", Site: "superseded", Epoch: 2}, false},
		{"another guest", Placement{Guest: "main1", Epoch: 2}, false},
	} {
		b := isolatedWithFencedGuest(t)
		b.agent.state.Site.Replaced = []string{"superseded"}
		if killed := len(find[KillGuest](b.step(61*s, PlacementReceived{tt.p}))) > 0; killed != tt.want {
			t.Errorf("%s: killed = %v; want %v", tt.name, killed, tt.want)
		}
		b.step(62*s, ClaimStored{Guest: "scada"})
		restarted := len(find[StartAlone](b.step(63*s, GuestsObserved{Asked: 63 * s}))) > 0
		if restarted == tt.want || b.agent.Claims("scada") == tt.want {
			t.Errorf("%s: after its end, restarted = %v and claimed = %v; want %v",
				tt.name, restarted, b.agent.Claims("scada"), !tt.want)
		}
	}
}

// A host that returns from isolation receives the Raft log before it gets a lease.
func TestPolicyChangeDuringIsolationKillsNoGuest(t *testing.T) {
	b := isolatedWithFencedGuest(t)
	spec := b.state.Guests["scada"].GuestSpec
	spec.Failover = plan.Auto
	b.setSpec(spec)
	if flags := find[SetIsolation](b.step(61*s, StateChanged{State: b.state})); len(flags) > 0 {
		t.Errorf("without a lease the host emits %+v; want the guest to keep its flag", flags)
	}
	b.lease(62 * s)
	b.step(62*s, Tick{})
	if _, unmarked := b.agent.sent[SetIsolation{Guest: "scada", Epoch: 1}.Key()]; !unmarked {
		t.Error("with a lease the host keeps the flag; want it removed")
	}
}
