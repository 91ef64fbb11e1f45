package health

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// play runs a transcript. Each line has a time, the readings, and after "=>" the expected states.
//
//	30s  temperature cpu0 96 85/95   => failing temperature:failing
//	40s  !bmc no answer for 5 s      => unknown
//	50s  -                           => (an empty reading of the source "test")
func play(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	var tracker *Tracker
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		line = strings.TrimSpace(line)
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
			tracker = NewTracker(Rules, 2*time.Minute) // each paragraph starts with a new tracker
			continue
		}
		what, want, _ := strings.Cut(line, "=>")
		fields := strings.Fields(what)
		at, err := time.ParseDuration(fields[0])
		if err != nil {
			t.Fatalf("%s:%d: %v", path, n, err)
		}
		r := tracker.Evaluate([]Reading{transcribed(t, fields[1:])}, start.Add(at))
		got := string(r.State)
		for _, f := range r.Findings {
			got += fmt.Sprintf(" %s:%s", f.Component, f.State)
		}
		if got != strings.TrimSpace(want) {
			t.Errorf("%s:%d: %s => %s; want %s", path, n, strings.TrimSpace(what), got, strings.TrimSpace(want))
		}
	}
}

// transcribed parses a comma-separated list of observations, each of the form RULE COMPONENT VALUE [DEGRADED/FAILING].
func transcribed(t *testing.T, fields []string) Reading {
	r := Reading{Source: "test"}
	if strings.HasPrefix(fields[0], "!") {
		r.Failed = strings.Join(fields, " ")[1:]
		return r
	}
	for part := range strings.SplitSeq(strings.Join(fields, " "), ",") {
		if part == "-" {
			continue
		}
		var o Observation
		n, err := fmt.Sscanf(part, "%s %s %g %g/%g", &o.Rule, &o.Component, &o.Value, &o.Degraded, &o.Failing)
		if n != 3 && n != 5 {
			t.Fatalf("%q: %v", part, err)
		}
		r.Observations = append(r.Observations, o)
	}
	return r
}

func TestTranscripts(t *testing.T) { play(t, "testdata/transcript.txt") }

func TestOverrideBeatsDeviceLimit(t *testing.T) {
	tracker := NewTracker(With([]Override{{Rule: "temperature", Degraded: 60, Failing: 0}}), 0)
	now := time.Unix(0, 0)
	hot := []Reading{{
		Source:       "hwmon",
		Observations: []Observation{{Rule: "temperature", Component: "cpu", Value: 99, Degraded: 80, Failing: 95}},
	}}
	tracker.Evaluate(hot, now)
	r := tracker.Evaluate(hot, now.Add(time.Hour))
	if r.State != Degraded || r.Findings[0].Threshold != 60 {
		t.Errorf("Evaluate() = %s by %g; want degraded by 60, and failing never", r.State, r.Findings[0].Threshold)
	}
}

func TestNoReadingsIsUnknown(t *testing.T) {
	if r := NewTracker(Rules, 0).Evaluate(nil, time.Unix(0, 0)); r.State != Unknown {
		t.Errorf("Evaluate() of nothing = %s; want unknown", r.State)
	}
}

// Every threshold must cite its source, so that none is a guess.
func TestRulesHaveOriginAndAdvice(t *testing.T) {
	for _, r := range Rules {
		if r.Origin == "" || r.Advice == "" || r.What == "" {
			t.Errorf("rule %s lacks what is measured, the origin or the advice", r.Name)
		}
		if strings.HasPrefix(r.Name, "memory_corrected") && r.Failing != 0 {
			t.Errorf("rule %s can make a host failing, which drains it", r.Name)
		}
	}
}

// A finding's summary must be stable, because each change is written to the Raft log.
func TestSummaryIsStable(t *testing.T) {
	tracker, now := NewTracker(Rules, 0), time.Unix(0, 0)
	hot := func(value float64) Reading {
		return Reading{
			Source:       "hwmon",
			Observations: []Observation{{Rule: "temperature", Component: "cpu", Value: value, Failing: 95}},
		}
	}
	tracker.Evaluate([]Reading{hot(96), {Source: "bmc", Failed: "no answer for 5 s"}}, now)
	first := tracker.Evaluate([]Reading{hot(96), {Source: "bmc", Failed: "no answer for 65 s"}}, now.Add(time.Minute))
	second := tracker.Evaluate([]Reading{hot(97.5), {Source: "bmc", Failed: "no answer for 125 s"}},
		now.Add(2*time.Minute))
	if len(first.Findings) != 2 || len(second.Findings) != 2 {
		t.Fatalf("findings %+v, then %+v; want the CPU and the BMC", first.Findings, second.Findings)
	}
	for i, f := range second.Findings {
		if was := first.Findings[i]; f.Summary != was.Summary || f.DisplayValue == was.DisplayValue {
			t.Errorf("%q (now %s), then %q (now %s); want the same words, and the new value",
				was.Summary, was.DisplayValue, f.Summary, f.DisplayValue)
		}
	}
}
