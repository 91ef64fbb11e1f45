package recorder

import (
	"testing"

	"bumpless/appliance/evidence"
)

func TestAlarmsOf(t *testing.T) {
	blackout := func(v evidence.Verdict) []evidence.Limit {
		return []evidence.Limit{{Metric: evidence.Blackout, Guest: "main1", Result: evidence.Result{Verdict: v}}}
	}
	for _, tt := range []struct {
		record evidence.Record
		want   string
	}{
		{evidence.Record{Kind: evidence.Drill, Drill: "move main1", Verdict: evidence.Passed}, ""},
		{evidence.Record{Kind: evidence.Drill, Drill: "move main1", Verdict: evidence.NotMeasured},
			"drill.failed move main1"},
		{evidence.Record{Kind: evidence.Move, Outcome: "moved", Limits: blackout(evidence.Passed)}, ""},
		{evidence.Record{Kind: evidence.Move, Outcome: "moved", Limits: blackout(evidence.NotMeasured)}, ""},
		{evidence.Record{Kind: evidence.Move, Outcome: "moved", Limits: blackout(evidence.Failed)}, "move.over-budget main1"},
		{evidence.Record{Kind: evidence.Move, Outcome: "refused", Limits: blackout(evidence.Failed)}, ""},
	} {
		got := ""
		for _, a := range AlarmsOf(tt.record) {
			got += a.Key().String()
		}
		if got != tt.want {
			t.Errorf("AlarmsOf(%+v) = %q; want %q", tt.record, got, tt.want)
		}
	}
}
