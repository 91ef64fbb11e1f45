package recorder

import (
	"testing"

	"bumpless/appliance/audit"
)

func TestAlarmsOf(t *testing.T) {
	blackout := func(v audit.Verdict) []audit.Limit {
		return []audit.Limit{{Metric: audit.Blackout, Guest: "main1", Result: audit.Result{Verdict: v}}}
	}
	for _, tt := range []struct {
		record audit.Record
		want   string
	}{
		{audit.Record{Kind: audit.Drill, Drill: "move main1", Verdict: audit.Passed}, ""},
		{audit.Record{Kind: audit.Drill, Drill: "move main1", Verdict: audit.NotMeasured}, "drill.failed move main1"},
		{audit.Record{Kind: audit.Move, Outcome: "moved", Limits: blackout(audit.Passed)}, ""},
		{audit.Record{Kind: audit.Move, Outcome: "moved", Limits: blackout(audit.NotMeasured)}, ""},
		{audit.Record{Kind: audit.Move, Outcome: "moved", Limits: blackout(audit.Failed)}, "move.over-budget main1"},
		{audit.Record{Kind: audit.Move, Outcome: "refused", Limits: blackout(audit.Failed)}, ""},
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
