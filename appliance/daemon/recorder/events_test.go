package recorder

import (
	"slices"
	"testing"
	"time"

	"bumpless/appliance/audit"
	"bumpless/ha/replicated"
)

// site in which guest g runs on that host, in that copy.
func site(index uint64, host string, copy uint64, change ...func(*replicated.State)) replicated.State {
	s := replicated.NewState()
	s.Index = index
	s.Hosts["a"], s.Hosts["b"] = replicated.Host{Name: "a", Service: replicated.InService}, replicated.Host{Name: "b", Service: replicated.InService}
	g := replicated.Guest{WantRunning: true, Owner: host, Instance: copy}
	g.Name = "g"
	s.Guests["g"] = g
	for _, f := range change {
		f(&s)
	}
	return s
}

func moving(s *replicated.State) {
	s.Moves["g"] = replicated.Move{ID: "g-2", Guest: "g", From: "a", To: "b", Index: 5}
}

func moved(reason string) func(*replicated.State) {
	return func(s *replicated.State) {
		s.PastMoves = []replicated.Move{{ID: "g-2", Guest: "g", From: "a", To: "b", Index: 5, Phase: replicated.Finished, Outcome: replicated.Moved, Reason: reason}}
		g := s.Guests["g"]
		g.LastMove = "g-2"
		s.Guests["g"] = g
	}
}

func serves(service replicated.Service) func(*replicated.State) {
	return func(s *replicated.State) {
		s.Hosts["a"] = replicated.Host{Name: "a", Service: service, By: replicated.Requester{AtMs: 7}}
	}
}

func unwanted(s *replicated.State) {
	g := s.Guests["g"]
	g.WantRunning = false
	s.Guests["g"] = g
}

func TestWhatHappenedIsFoundInTheLog(t *testing.T) {
	for _, c := range []struct {
		name   string
		states []replicated.State
		want   []string
	}{
		{"nothing", []replicated.State{site(4, "a", 1), site(5, "a", 1)}, nil},
		{"a move", []replicated.State{site(4, "a", 1), site(5, "a", 1, moving), site(6, "b", 2, moved("operator"))}, []string{"move: move g-2"}},
		{"a move between two looks", []replicated.State{site(4, "a", 1), site(6, "b", 2, moved("operator"))}, []string{"move: move g-2"}},
		{"an evacuation", []replicated.State{site(4, "a", 1), site(6, "b", 2, moved("evacuate: host a is failing"))}, []string{"evacuation: move g-2"}},
		{"what was before the daemon", []replicated.State{site(6, "b", 2, moved("operator")), site(7, "b", 2, moved("operator"))}, nil},
		{"a drain", []replicated.State{site(4, "a", 1), site(5, "a", 1, serves(replicated.Draining)), site(6, "b", 2, moved("drain"), serves(replicated.Maintenance))}, []string{"move: move g-2", "drain: drain a 7"}},
		{"a failover", []replicated.State{site(4, "a", 1), site(5, "", 1), site(6, "b", 2)}, []string{"failover: start g 2"}},
		{"a stop and a start", []replicated.State{site(4, "a", 1), site(5, "", 1, unwanted), site(6, "b", 2)}, nil},
		{"a first start", []replicated.State{site(4, "", 0), site(5, "a", 1)}, nil},
	} {
		var w watch
		var got []string
		for i, s := range c.states {
			for _, e := range w.see(s, time.Duration(i)*time.Second) {
				got = append(got, string(e.kind)+": "+e.key)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q; want %q", c.name, got, c.want)
		}
	}
}

func TestTheHostThatMeasuredSignsFirst(t *testing.T) {
	ms := 1.0
	r := audit.Record{Limits: []audit.Limit{{By: "witness", Measured: &ms}}, Hosts: []audit.Host{{Name: "a", Release: "1", UnderTest: true}, {Name: "b", Release: "1"}, {Name: "c"}, {Name: "witness", Release: "1"}}}
	if got := seconds(r, "b"); !slices.Equal(got, []string{"witness", "a"}) {
		t.Errorf("seconds() = %q; want the witness, then host a, and none that did not answer", got)
	}
}
