package health

import (
	"testing"
	"time"
)

func TestStateSurvivesRestart(t *testing.T) {
	start := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	read := func(checks, corrected float64) []Reading {
		return []Reading{{
			Source: "s",
			Observations: []Observation{
				{Rule: "machine_check", Component: "cpu", Value: checks},
				{Rule: "memory_corrected", Component: "dimm", Value: corrected},
			},
		}}
	}
	old := NewTracker(Rules, 0)
	old.Evaluate(read(0, 100), start)
	if r := old.Evaluate(read(1, 130), start.Add(time.Minute)); r.State != Failing {
		t.Fatalf("an uncorrected machine check makes the host %s; want failing", r.State)
	}
	b, err := old.Save("boot-1", start.Add(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, boot string
		back       time.Duration
		want       State
	}{
		{"the same boot", "boot-1", 0, Failing},
		{"another boot", "boot-2", 0, OK},
		{"the clock was set back", "boot-1", time.Hour, OK},
	} {
		next, now := NewTracker(Rules, 0), start.Add(2*time.Minute-c.back)
		if err := next.Restore(b, c.boot, now); err != nil {
			t.Fatal(err)
		}
		next.Evaluate(read(0, 0), now) // both counters restart at 0
		if r := next.Evaluate(read(0, 10), now.Add(time.Hour)); r.State != c.want {
			t.Errorf("%s: an hour after the restart the host is %s; want %s", c.name, r.State, c.want)
		}
		if r := next.Evaluate(read(0, 25), now.Add(2*time.Hour)); c.want == Failing && (len(r.Findings) != 2 ||
			r.Findings[1].Value != 55) {
			t.Errorf("%s: findings %+v; want 30 and 25 corrected errors added up, too", c.name, r.Findings)
		}
	}
}

func FuzzRecall(f *testing.F) {
	t := NewTracker(Rules, 0)
	t.Evaluate([]Reading{{Source: "s", Observations: []Observation{{Rule: "machine_check", Component: "cpu", Value: 1}}}},
		time.Unix(0, 0))
	b, err := t.Save("boot", time.Unix(0, 0))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte(`{"version":1,"boot":"boot","tracks":[{"finding":{"rule":"temperature","state":"?"}}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		next := NewTracker(Rules, 0)
		if next.Restore(b, "boot", time.Unix(9, 0)) == nil {
			next.Evaluate([]Reading{{Source: "s", Observations: []Observation{{Rule: "machine_check", Component: "cpu"}}}},
				time.Unix(10, 0))
		}
	})
}
