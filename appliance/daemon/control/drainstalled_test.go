package control

import (
	"strings"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// draining returns a cluster state in which host-a is being drained and still runs prot1.
func draining() replicated.State {
	s := stateOf("host-a", "host-b", "witness")
	a := s.Hosts["host-a"]
	a.Service = plan.Draining
	s.Hosts["host-a"] = a
	s.Guests["prot1"] = replicated.Guest{
		GuestSpec:   replicated.GuestSpec{Name: "prot1", Group: "bay-1"},
		WantRunning: true,
		Owner:       "host-a",
		Epoch:       3,
		Instance:    3,
		MayRun:      map[string]uint64{"host-a": 3},
	}
	return s
}

func TestStalledDrainReportsReason(t *testing.T) {
	toB := plan.Explanation{To: "host-b"}
	blocked := func(r plan.Reason) plan.Explanation {
		return plan.Explanation{To: "host-b", Blockers: []plan.Reason{r}}
	}
	for _, c := range []struct {
		what    string
		change  func(*replicated.State)
		explain plan.Explanation
		unknown bool
		want    string // empty if the drain is not stalled
	}{
		{"a guest that moves next", func(*replicated.State) {}, toB, false, ""},
		{"no host can take it", func(*replicated.State) {},
			plan.Explanation{Reason: "no host can take guest prot1: host-b: out of service"}, false,
			"guest prot1 stays (no host can take guest prot1: host-b: out of service): " +
				"the drain waits until that changes; `bumpless operation cancel host-a` cancels it"},
		{"its partner is down", func(*replicated.State) {},
			blocked(plan.Reason{Text: "its partner prot2 in group bay-1 does not run"}), false,
			"guest prot1 stays (its partner prot2 in group bay-1 does not run"},
		{"its move was refused", func(*replicated.State) {},
			blocked(plan.Reason{Text: "move prot1-3 was refused: needs 84 ms", Overridable: true}), false,
			"guest prot1 stays (move prot1-3 was refused: needs 84 ms): the drain waits until that changes, " +
				"or until the drain is requested again; `bumpless operation cancel host-a` cancels it"},
		{"its partner moves", func(*replicated.State) {},
			blocked(plan.Reason{Text: "its partner is being moved", Transient: true}), false, ""},
		{"another guest moves",
			func(s *replicated.State) { s.Moves["scada"] = replicated.Move{ID: "scada-2", Guest: "scada"} },
			plan.Explanation{Reason: "no host can take it"}, false, ""},
		{"the guest is being stopped", func(s *replicated.State) {
			g := s.Guests["prot1"]
			g.WantRunning = false
			s.Guests["prot1"] = g
		}, plan.Explanation{Reason: "no host can take it"}, false, ""},
		{"there is no leader to ask", func(*replicated.State) {}, plan.Explanation{}, true, ""},
		{"nothing is left", func(s *replicated.State) { delete(s.Guests, "prot1") }, plan.Explanation{}, false, ""},
	} {
		s := draining()
		c.change(&s)
		got := stalled(s, "host-a", func(string) (plan.Explanation, bool) { return c.explain, !c.unknown })
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: stalled() = %q; want %q", c.what, got, c.want)
		}
	}
}

func TestBriefStallDoesNotEndDrain(t *testing.T) {
	var l debouncer
	at := time.Unix(0, 0)
	for _, c := range []struct {
		after time.Duration
		so    bool
		want  bool
	}{
		{0, true, false},
		{2 * time.Second, true, false},
		{2500 * time.Millisecond, false, false},
		{4 * time.Second, true, false},
		{7 * time.Second, true, true},
	} {
		if got := l.update(c.so, at.Add(c.after), 3*time.Second); got != c.want {
			t.Errorf("after %v: update(%v) = %v; want %v", c.after, c.so, got, c.want)
		}
	}
}

func TestDrainTextCountsGuests(t *testing.T) {
	for _, c := range []struct {
		moves, stay int
		want        string
	}{
		{0, 0, "no guest is on it"},
		{1, 0, "1 guest moves"},
		{3, 0, "3 guests move"},
		{0, 1, "1 guest stays"},
		{0, 2, "2 guests stay"},
		{1, 1, "1 guest moves, 1 stays"},
		{2, 3, "2 guests move, 3 stay"},
	} {
		if got := drainText(c.moves, c.stay); got != c.want {
			t.Errorf("drainText(%d, %d) = %q; want %q", c.moves, c.stay, got, c.want)
		}
	}
}
