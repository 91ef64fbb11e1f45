package main

import (
	"slices"
	"strings"
	"testing"
)

func TestPlanSequence(t *testing.T) {
	all, err := choose("")
	must(t, err)
	list := all.plan(3)
	if want := len(loads) * len(lines) * len(methods) * 3; len(list) != want {
		t.Fatalf("%d migrations are planned; want %d", len(list), want)
	}
	if first := list[0].String(); first != "mix/50ms/precopy, run 1" {
		t.Errorf("the first one is %s", first)
	}
	// Every method runs once before any method runs a second time.
	for i, m := range methods {
		if got := list[i]; got.method != m || got.run != 1 {
			t.Errorf("number %d is %s; want run 1 of %s", i+1, got, m.name())
		}
	}
	var done []row
	for _, x := range list {
		if x.in(done) {
			t.Fatalf("%s is planned twice", x)
		}
		done = append(done, row{Load: x.load.name, Line: x.line.name, Method: x.method.name(), Run: x.run})
	}
}

func TestMedians(t *testing.T) {
	kind := func(outcome string, totalS float64) row {
		return row{Load: "mix", Line: "50ms", Method: "precopy", Outcome: outcome, TotalS: totalS}
	}
	other := row{Load: "mix", Line: "50ms", Method: "pair-precopy", Outcome: moved, TotalS: 1}
	got := medians([]row{kind(moved, 5), other, kind("not in 40s", 0), kind(moved, 4), kind(moved, 9)})
	want := []row{{Load: "mix", Line: "50ms", Method: "precopy", Outcome: moved, TotalS: 5, Migrations: 4}, other}
	want[1].Migrations = 1
	if !slices.Equal(got, want) {
		t.Errorf("medians = %+v; want %+v", got, want)
	}
	if got := medians([]row{kind(moved, 5), kind("not in 40s", 0)}); got[0].Outcome != "not in 40s" ||
		got[0].TotalS != 0 {
		t.Errorf("median of one success and one timeout = %+v; want the timeout as outcome", got[0])
	}
}

func TestGoals(t *testing.T) {
	of := func(line string, roundTripMs float64, method string, totalS, stopMs float64) row {
		return row{
			Load:      "mix",
			Line:      line,
			RoundTrip: roundTripMs,
			Method:    method,
			Pair:      strings.HasPrefix(method, "pair-"),
			Outcome:   moved,
			TotalS:    totalS,
			StopMs:    stopMs,
			LinkBytes: 200e6,
		}
	}
	got := goals([]row{
		of("100ms", 100, "precopy", 10, 400), of("100ms", 100, "multifd-zstd", 3, 600),
		of("100ms", 100, "pair-precopy", 4, 150),
		of("1ms", 1, "precopy", 2, 100), of("1ms", 1, "pair-precopy", 2.1, 120),
		of("20ms", 20, "pair-precopy", 2, 100), // no baseline to compare with
	})
	want := []string{
		"reached  mix/100ms: total time 4 s, wanted 5",
		"reached  mix/100ms: stop 150 ms, wanted 200",
		"MISSED   mix/100ms: total time against the best without relays 4 s, wanted 3.3",
		"reached  mix/100ms: stop against the best without relays 150 ms, wanted 440",
		"MISSED   mix/100ms: data rate 50 MB/s, wanted 71.43",
		"reached  mix/1ms: total time against the best without relays 2.1 s, wanted 2.2",
		"MISSED   mix/1ms: stop against the best without relays 120 ms, wanted 110",
	}
	if !slices.Equal(got, want) {
		t.Errorf("goals:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
