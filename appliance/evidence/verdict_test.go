package evidence

import (
	"strings"
	"testing"
)

func TestEvaluate(t *testing.T) {
	const second = 1_000_000
	hosts := []Host{{Name: "a", UnderTest: true}, {Name: "b", UnderTest: true}, {Name: "w"}}
	measured := func(host string, ms float64, instances int) Measurement {
		return Measurement{
			Host: host, Guest: "g", FromUs: 100 * second, ToUs: 200 * second, GapFromUs: 101 * second, GapMs: ms + 10,
			IntervalMs: 10, MinBlackoutMs: &ms, Instances: instances,
		}
	}
	silent := func(host string, ms float64) Measurement {
		m := measured(host, ms, 1)
		m.MinBlackoutMs, m.Ongoing = nil, true
		return m
	}
	earlier := measured("a", 25_000, 1)
	earlier.GapFromUs = 80 * second
	missed := Measurement{Host: "w", Guest: "g", ToUs: 200 * second, Problem: "it missed frames"}
	budget, restart := WithinBudget("g", 300), RestartedWithin("g", 0)
	for _, c := range []struct {
		name     string
		outcome  string
		limits   []Limit
		measured []Measurement
		want     Verdict
		by, why  string
	}{
		{"kept", OutcomeMoved, budget, []Measurement{measured("a", 290, 1)}, Passed, "a", ""},
		{"exceeded", OutcomeMoved, budget, []Measurement{measured("a", 301, 1)}, Failed, "a", "301 to 311 ms, at most"},
		{"rolled back", "rolled-back", budget, []Measurement{measured("a", 90, 1)}, Failed, "a", "rolled-back"},
		{"no outcome", "", budget, []Measurement{measured("a", 90, 1)}, Failed, "a", ""},
		{"two instances", OutcomeMoved, budget, []Measurement{measured("a", 90, 1), measured("b", 80, 2)},
			Failed, "a", "instances of guest g: 2"},
		{"a host that is not under test counts", OutcomeMoved, budget,
			[]Measurement{measured("a", 400, 1), measured("w", 110, 0)}, Passed, "w", ""},
		{"the worse of two hosts counts", OutcomeMoved, budget,
			[]Measurement{measured("a", 90, 1), measured("b", 400, 1)}, Failed, "b", "400 to 410 ms"},
		{"another host has measured", OutcomeMoved, budget, []Measurement{measured("a", 90, 1), missed}, Passed, "a", ""},
		{"missed frames", OutcomeCompleted, budget, []Measurement{missed}, NotMeasured, "", "w: it missed frames"},
		{"no measurement", OutcomeEmptied, budget, nil, NotMeasured, "", "no host has reported"},
		{"instances not measured", OutcomeMoved, budget, []Measurement{measured("w", 90, 0)}, NotMeasured, "w", "instances"},
		{"failed and not measured", "aborted", budget, nil, Failed, "", "aborted"},
		{"only its own host receives the guest", OutcomeMoved, budget,
			[]Measurement{measured("a", 90, 1), silent("w", 3000)}, Failed, "w", "has sent no frame for 3.0 s"},
		{"still silent, without a bound", OutcomeRestored, restart, []Measurement{silent("a", 3000)},
			NotMeasured, "a", "has sent no frame"},
		{"silent before a move", OutcomeMoved, budget, []Measurement{earlier}, NotMeasured, "", "already silent"},
		{"silent before a restart", OutcomeRestored, restart, []Measurement{earlier}, Passed, "a", ""},
	} {
		r := Record{Kind: Move, Outcome: c.outcome, Hosts: hosts, Limits: c.limits, Measured: c.measured}.Evaluate()
		if r.Verdict != c.want || r.Limits[0].By != c.by || !strings.Contains(r.VerdictReason, c.why) {
			t.Errorf("%s: Evaluate() = %q, blackout by %q; want %s, by %q, with %q", c.name, r.Conclusion(),
				r.Limits[0].By, c.want, c.by, c.why)
		}
		if problem := r.Contradiction(); problem != "" || c.limits[0].Verdict != "" {
			t.Errorf("%s: Contradiction() = %q, and the input is %+v; want none, and no change", c.name, problem, c.limits)
		}
	}
	if r := (Record{Kind: Note}).Evaluate(); r.Verdict != "" {
		t.Errorf("the verdict of a note is %q; want none", r.Verdict)
	}
}

func TestBlackoutPassesOnlyWithEvidenceThatTheBudgetHeld(t *testing.T) {
	stop := func(ms float64) Stop { return Stop{Guest: "g", Ms: &ms} }
	for _, tt := range []struct {
		name       string
		least, gap float64
		stops      []Stop
		want       Verdict
		value      string
	}{
		{"the gap is within the budget", 27, 227, nil, Passed, "27 to 227 ms"},
		{"a slow stream", 27, 1027, nil, NotMeasured, "27 to 1027 ms (the guest's frames are too far apart for a verdict)"},
		{"a short stop", 27, 1027, []Stop{stop(204)}, Passed, "204 ms (27 to 1027 ms on the station bus)"},
		{"a long stop", 27, 1027, []Stop{stop(90), stop(304)}, Failed, "304 ms (27 to 1027 ms on the station bus)"},
		{"a slow resume", 350, 1350, []Stop{stop(90)}, Failed,
			"350 to 1350 ms (the switchover stopped the guest for only 90 ms; the gap comes from a slow resume"},
		{"a contradiction", 90, 100, []Stop{stop(304)}, NotMeasured, "90 to 100 ms (the migration process measured 304 ms)"},
		{"a move without a figure", 27, 1027, []Stop{stop(90), StopOf("g", "g-2", nil)}, NotMeasured, "27 to 1027 ms ("},
		{"another guest's stop", 27, 1027, []Stop{StopOf("h", "h-2", []byte(`{"stop_ms":9}`))}, NotMeasured, "27 to"},
	} {
		r := Record{
			Outcome:  OutcomeMoved,
			Limits:   WithinBudget("g", 300)[:1],
			Measured: []Measurement{{Guest: "g", GapMs: tt.gap, MinBlackoutMs: &tt.least}},
			Stops:    tt.stops,
		}.Evaluate()
		if got := r.Limits[0].Value(); r.Verdict != tt.want || !strings.HasPrefix(got, tt.value) {
			t.Errorf("%s: Evaluate() = %s, %q; want %s, %q", tt.name, r.Verdict, got, tt.want, tt.value)
		}
		r.Limits = Undisturbed("g", 300)[:1]
		if l := r.Evaluate().Limits[0]; *l.Measured != tt.least || (l.Verdict == Passed) != (tt.least <= 300) {
			t.Errorf("%s: Evaluate() = %s, %s; want a delay of %v ms", tt.name, l.Verdict, l, tt.least)
		}
	}
}

func TestGapOutsideTheSwitchoverFailsAndIsExplained(t *testing.T) {
	for stopMs, explained := range map[float64]bool{12: true, 405: false} {
		l := WithinBudget("main1", 300)[0]
		l.Result = l.blackout(400, 420, &stopMs)
		if l.Verdict != Failed || strings.Contains(l.String(), "stopped the guest for only") != explained {
			t.Errorf("with a stop of %v ms: %s, %s; want it failed, and explained = %v", stopMs, l, l.Verdict, explained)
		}
	}
}
