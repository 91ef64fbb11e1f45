package agent

import (
	"testing"
	"time"
)

// peerStatus is the status that a neighbour reports from second from onwards.
type peerStatus struct {
	from        float64
	unreachable bool
	asks        bool
	unanswered  bool // Neighbour.Unanswered grows from that second on
	reaches     string
}

func TestHandoverOnlyIfItHelps(t *testing.T) {
	const all = "abc"
	for _, tt := range []struct {
		what  string
		b, c  []peerStatus
		first float64 // deadline for the first handover, in seconds; 0 for no handover
		to    string
		most  int // maximum number of handovers in one minute
	}{
		{what: "everything is healthy", b: []peerStatus{{asks: true, reaches: all}}, c: []peerStatus{{reaches: all}}},
		{what: "a server gets no answer", b: []peerStatus{{asks: true, reaches: all}, {from: 20, asks: true,
			unanswered: true, reaches: all}}, c: []peerStatus{{reaches: all}}, first: 21.5, most: 3},
		{what: "only one of two servers gets responses", b: []peerStatus{{asks: true, reaches: all},
			{from: 20, asks: true, unanswered: true, reaches: all}}, c: []peerStatus{{asks: true, reaches: all}}},
		{what: "the other server is off", b: []peerStatus{{unreachable: true}}, c: []peerStatus{{reaches: "ac"}}},
		{what: "no other daemon responds", b: []peerStatus{{asks: true, reaches: all}, {from: 20, unreachable: true}},
			c: []peerStatus{{reaches: all}, {from: 20, unreachable: true}}, first: 26.5, most: 3},
		{what: "the leader's API is blocked", b: []peerStatus{{asks: true, reaches: all}, {from: 20, asks: true,
			reaches: "c"}}, c: []peerStatus{{reaches: all}, {from: 20, reaches: "b"}}, first: 26.5, most: 3},
		{what: "the witness reaches a server that the leader does not", b: []peerStatus{{unreachable: true}},
			c: []peerStatus{{reaches: all}}, first: 7, to: "c", most: 3},
		{what: "a server is unreachable only briefly", b: []peerStatus{{asks: true, reaches: all},
			{from: 20, unreachable: true}, {from: 23, asks: true, reaches: all}}, c: []peerStatus{{reaches: all}}},
		{what: "the witness reaches less", b: []peerStatus{{asks: true, reaches: "ac"}},
			c: []peerStatus{{reaches: "ab"}}},
	} {
		s := NewSuccession("a", Timing{Lease: 3 * time.Second})
		var times []float64
		for at := 0.0; at < 60; at += 0.25 {
			others := map[string]Neighbour{}
			for name, list := range map[string][]peerStatus{"b": tt.b, "c": tt.c} {
				if n, ok := lastStatus(list, at); ok {
					others[name] = n
				}
			}
			var h Handover
			if s, h = s.Evaluate(seconds(at), 7, others); h != (Handover{}) {
				times = append(times, at)
				if h.To != tt.to || h.Why == "" {
					t.Errorf("%s: at %v s %+v; want it to go to %q, with a reason", tt.what, at, h, tt.to)
				}
			}
		}
		if tt.first == 0 && len(times) > 0 ||
			tt.first > 0 && (len(times) == 0 || times[0] > tt.first || len(times) > tt.most) {
			t.Errorf("%s: handovers at %v s; want the first by %v s, and %d at most", tt.what, times, tt.first, tt.most)
		}
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// lastStatus returns the latest status that a neighbour had reported at second at, and whether it reported any.
func lastStatus(list []peerStatus, at float64) (n Neighbour, ok bool) {
	for i, s := range list {
		if s.from > at {
			break
		}
		if s.unreachable {
			continue // keep the last reported status
		}
		until := at
		if i+1 < len(list) {
			until = min(at, list[i+1].from)
		}
		n, ok = Neighbour{LastSeen: seconds(until), Asks: s.asks}, true
		for _, r := range s.reaches {
			n.Reaches = append(n.Reaches, string(r))
		}
		if s.unanswered {
			n.Unanswered = seconds(until - s.from)
		}
	}
	return n, ok
}

func TestNoHandoverJustAfterElection(t *testing.T) {
	s := NewSuccession("a", Timing{Lease: 3 * time.Second})
	others := func(at time.Duration) map[string]Neighbour {
		return map[string]Neighbour{"b": {LastSeen: at, Asks: true, Unanswered: time.Hour, Reaches: []string{"a"}}}
	}
	for term := uint64(1); term < 20; term++ {
		for at := time.Duration(0); at <= 500*time.Millisecond; at += 250 * time.Millisecond {
			now := time.Duration(term)*time.Second + at
			var h Handover
			if s, h = s.Evaluate(now, term, others(now)); h != (Handover{}) {
				t.Fatalf("handover %v after the election: %+v", at, h)
			}
		}
	}
}

func TestNoHandoverForAServerThatHasJustReturned(t *testing.T) {
	s := NewSuccession("a", Timing{Lease: 3 * time.Second})
	s, _ = s.Evaluate(0, 1, nil)
	b := Neighbour{LastSeen: time.Minute, SeenSince: time.Minute, Asks: true, Unanswered: time.Hour}
	b.Reaches = []string{"a"}
	s, h := s.Evaluate(b.LastSeen, 1, map[string]Neighbour{"b": b})
	if h != (Handover{}) {
		t.Errorf("handover at the server's first status: %+v", h)
	}
	b.LastSeen += time.Second
	if _, h = s.Evaluate(b.LastSeen, 1, map[string]Neighbour{"b": b}); h == (Handover{}) {
		t.Error("no handover, although the server is still unanswered a second after its return")
	}
}
