package main

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

// goodResults returns figures that meet every goal.
func goodResults() Results {
	period := func(cpu, mbit float64) Period {
		return Period{CPUPercent: cpu, MbitPerS: mbit, GapsMs: []float64{12, 13, 14, 15}, MemoryMiB: []float64{90, 99, 99, 99}}
	}
	return Results{
		Sizes: []Size{{
			MiB: comparedMiB, Warm: &Move{FirstFrameS: 0.5}, Cold: &Move{FirstFrameS: 25, StopMs: 25},
			Multifd: &Move{FirstFrameS: 24},
		}, {MiB: 8192}},
		Idle: &Idle{Without: period(8, 0.5), With: period(12, 1.4)},
	}
}

func TestEachGoalCanBeMissed(t *testing.T) {
	for want, change := range map[string]func(r *Results){
		"":              func(*Results) {},
		"under 1 s":     func(r *Results) { r.Sizes[1].Warm = &Move{FirstFrameS: 1} },
		"at least 20":   func(r *Results) { r.Sizes[0].Multifd.FirstFrameS, r.Sizes[0].Cold = 9, nil },
		"at most 1.15":  func(r *Results) { r.Sizes[0].Cold.FirstFrameS = 28 },
		"at most 30 ms": func(r *Results) { r.Sizes[0].Cold.StopMs = 31 },
		"of a core":     func(r *Results) { r.Idle.With.CPUPercent = 13.1 },
		"Mbit/s":        func(r *Results) { r.Idle.With.MbitPerS = 1.6 },
		"GOOSE gap":     func(r *Results) { r.Idle.With.GapsMs = []float64{12, 16, 16, 16} },
		"memory":        func(r *Results) { r.Idle.With.MemoryMiB[3] = 102 },
	} {
		r := goodResults()
		change(&r)
		missed := slices.DeleteFunc(r.goals(), func(g goal) bool { return g.met })
		if len(missed) != min(len(want), 1) || want != "" && !strings.Contains(missed[0].text, want) {
			t.Errorf("missed goals = %v; want only %q", missed, want)
		}
	}
}

func TestChartShowsOnlyMeasuredMoves(t *testing.T) {
	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(goodResults().chart()), &svg); err != nil {
		t.Fatal(err)
	}
	got, want := svg.Texts[1+len(methods):], []string{"4 GiB", "24.00 s", "25.00 s", "0.50 s", "8 GiB"}
	if !slices.Equal(got, want) {
		t.Errorf("labels = %q; want %q", got, want)
	}
}
