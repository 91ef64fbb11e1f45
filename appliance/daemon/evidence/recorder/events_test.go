package recorder

import (
	"slices"
	"testing"
	"time"

	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// site returns a cluster state in which guest g runs on host with the given instance epoch.
func site(index uint64, host string, epoch uint64, change ...func(*replicated.State)) replicated.State {
	s := replicated.NewState()
	s.Index = index
	s.Hosts["a"], s.Hosts["b"] = replicated.Host{
		Name:    "a",
		Service: plan.InService,
	}, replicated.Host{Name: "b", Service: plan.InService}
	g := replicated.Guest{WantRunning: true, Owner: host, Instance: epoch}
	g.Name = "g"
	s.Guests["g"] = g
	for _, f := range change {
		f(&s)
	}
	return s
}

// note adds an event of the newest command to s.
func note(s *replicated.State, e replicated.Event) {
	e.Index, e.By.AtMs = s.Index, 7
	s.Events = append(s.Events, e)
}

func moving(s *replicated.State) {
	note(s, replicated.Event{Kind: replicated.EventMoveBegun, Move: "g-2"})
	s.Moves["g"] = replicated.Move{ID: "g-2", Guest: "g", From: "a", To: "b", Index: 5}
}

func moved(cause plan.Cause) func(*replicated.State) {
	return func(s *replicated.State) {
		s.PastMoves = []replicated.Move{
			{
				ID:      "g-2",
				Guest:   "g",
				From:    "a",
				To:      "b",
				Index:   5,
				Phase:   replicated.Finished,
				Outcome: plan.Moved,
				Cause:   cause,
			},
		}
		g := s.Guests["g"]
		g.LastMove = "g-2"
		note(s, replicated.Event{Kind: replicated.EventMoveFinished, Move: "g-2"})
		s.Guests["g"] = g
	}
}

func started(cause plan.Cause) func(*replicated.State) {
	return func(s *replicated.State) {
		g := s.Guests["g"]
		g.StartCause, g.InstanceIndex = cause, s.Index
		note(s, replicated.Event{Kind: replicated.EventGuestAssigned, Guest: "g", Host: g.Owner, Cause: cause})
		s.Guests["g"] = g
	}
}

func serves(service plan.Service) func(*replicated.State) {
	return func(s *replicated.State) {
		s.Hosts["a"] = replicated.Host{Name: "a", Service: service, By: replicated.Requester{AtMs: 7}}
		kind := replicated.EventHostDrained
		if service == plan.Draining {
			kind = replicated.EventHostDraining
		}
		note(s, replicated.Event{Kind: kind, Host: "a"})
	}
}

func unwanted(s *replicated.State) {
	g := s.Guests["g"]
	g.WantRunning = false
	s.Guests["g"] = g
}

func TestWatchDetectsEvents(t *testing.T) {
	for _, c := range []struct {
		name   string
		states []replicated.State
		want   []string
	}{
		{"nothing", []replicated.State{site(4, "a", 1), site(5, "a", 1)}, nil},
		{"a move", []replicated.State{site(4, "a", 1), site(5, "a", 1, moving), site(6, "b", 2, moved(plan.CauseUser))},
			[]string{"move: move g-2"}},
		{"a move between two polls", []replicated.State{site(4, "a", 1), site(6, "b", 2, moved(plan.CauseUser))},
			[]string{"move: move g-2"}},
		{"an evacuation", []replicated.State{site(4, "a", 1), site(6, "b", 2, moved(plan.CauseEvacuation))},
			[]string{"evacuation: move g-2"}},
		{"a move before the daemon started",
			[]replicated.State{site(6, "b", 2, moved(plan.CauseUser)),
				site(6, "b", 2, moved(plan.CauseUser), func(s *replicated.State) { s.Index++ })}, nil},
		{
			"a drain",
			[]replicated.State{
				site(4, "a", 1),
				site(5, "a", 1, serves(plan.Draining)),
				site(6, "b", 2, moved(plan.CauseDrain), serves(plan.Maintenance)),
			},
			[]string{"move: move g-2", "drain: drain a 6 7"},
		},
		{"a drain between two polls", []replicated.State{site(4, "a", 1),
			site(6, "b", 2, serves(plan.Draining), moved(plan.CauseDrain), serves(plan.Maintenance))},
			[]string{"move: move g-2", "drain: drain a 6 7"}},
		{"a drain that began before the daemon", []replicated.State{site(5, "a", 1, serves(plan.Draining)),
			site(6, "b", 2, moved(plan.CauseDrain), serves(plan.Maintenance))},
			[]string{"move: move g-2", "drain: drain a 6 7"}},
		{"a drain of an empty host", []replicated.State{site(4, "b", 1),
			site(6, "a", 2, serves(plan.Draining), serves(plan.Maintenance), started(plan.CauseUser))}, nil},
		{"a failover",
			[]replicated.State{site(4, "a", 1), site(5, "", 1), site(6, "b", 2, started(plan.CauseFailover))},
			[]string{"failover: start g 2"}},
		{"a crash", []replicated.State{site(4, "a", 1), site(5, "a", 2, started(plan.CauseCrash))},
			[]string{"failover: start g 2"}},
		{"a requested restart", []replicated.State{site(4, "a", 1), site(5, "a", 2, started(plan.CauseRestart))}, nil},
		{"a drill", []replicated.State{site(4, "a", 1), site(5, "a", 2, started(plan.CauseDrill))}, nil},
		{"a stop and a start between two polls",
			[]replicated.State{site(4, "a", 1), site(7, "b", 2, started(plan.CauseUser))}, nil},
		{"a stop and a start", []replicated.State{site(4, "a", 1), site(5, "", 1, unwanted), site(6, "b", 2)}, nil},
		{"a first start", []replicated.State{site(4, "", 0), site(5, "a", 1)}, nil},
	} {
		var w watch
		var got []string
		for i, s := range c.states {
			for _, e := range w.update(s, time.Duration(i)*time.Second) {
				got = append(got, string(e.kind)+": "+e.key)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q; want %q", c.name, got, c.want)
		}
	}
}

func TestReasonTextDoesNotMakeAnEvacuation(t *testing.T) {
	withReason := func(s *replicated.State) { s.PastMoves[0].Reason = "evacuate the room for painting" }
	var w watch
	w.update(site(4, "a", 1), 0)
	events := w.update(site(6, "b", 2, moved(plan.CauseUser), withReason), 1)
	if len(events) != 1 || events[0].kind != evidence.Move || events[0].cause != plan.CauseUser {
		t.Errorf("update() = %+v; want one event of kind %q with the cause %q", events, evidence.Move, plan.CauseUser)
	}
}

func TestMeasuringHostSignsFirst(t *testing.T) {
	ms := 1.0
	r := evidence.Record{
		Limits: []evidence.Limit{{Result: evidence.Result{By: "witness", Measured: &ms}}},
		Hosts: []evidence.Host{
			{Name: "a", Release: "1", UnderTest: true},
			{Name: "b", Release: "1"},
			{Name: "c"},
			{Name: "witness", Release: "1"},
		},
	}
	if got := cosigners(r, "b"); !slices.Equal(got, []string{"witness", "a"}) {
		t.Errorf("cosigners() = %q; want the witness, then host a, and none that did not answer", got)
	}
}

func TestLaterCommandEndsThePeriodOfAMove(t *testing.T) {
	var w watch
	w.update(site(4, "a", 1), 0)
	e := w.update(site(6, "b", 2, moved(plan.CauseUser)), time.Second)[0]
	for _, c := range []struct {
		later replicated.Event
		want  time.Duration
	}{
		{replicated.Event{Index: 5, Kind: replicated.EventMoveBegun, Guest: "g"}, 0},
		{replicated.Event{Index: 7, Kind: replicated.EventStopRequested, Guest: "other"}, 0},
		{replicated.Event{Index: 8, Kind: replicated.EventStopRequested, Guest: "g"}, 2*time.Second - applyLag},
	} {
		if e.limit(replicated.State{Events: []replicated.Event{c.later}}, 2*time.Second); e.until != c.want {
			t.Errorf("after %+v, the period ends at %v; want %v", c.later, e.until, c.want)
		}
	}
}

func TestUseOfForceIsRecordedOnce(t *testing.T) {
	forced := func(s *replicated.State) {
		s.Events = []replicated.Event{{Index: 5, Kind: replicated.EventGateForced, Text: "eva passed --force"}}
	}
	var w watch
	w.update(site(4, "a", 1), 0)
	events := slices.Concat(w.update(site(5, "a", 1, forced), 1), w.update(site(6, "a", 1, forced), 2))
	if len(events) != 1 || events[0].kind != evidence.Forced || events[0].override.Text != "eva passed --force" {
		t.Errorf("the events are %+v; want one, with the text of the override", events)
	}
}

func TestStartWithoutAQuorumIsRecordedOnce(t *testing.T) {
	adopted := func(s *replicated.State) {
		s.Events = []replicated.Event{{Index: 5, Kind: replicated.EventGuestAdopted, Guest: "g", Host: "a"}}
	}
	for _, restarted := range []bool{false, true} {
		var w watch
		if !restarted {
			w.update(site(4, "a", 1), 0)
		}
		events := slices.Concat(w.update(site(5, "a", 1, adopted), 1), w.update(site(6, "a", 1, adopted), 2))
		if len(events) != 1 || events[0].kind != evidence.Start || events[0].start.Guest != "g" {
			t.Errorf("daemon restarted: %v: the events are %+v; want one start of g", restarted, events)
		}
	}
}
