package recorder

import (
	"reflect"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
)

func TestHistoryCountsOnlyRecordsSinceTheStart(t *testing.T) {
	record := func(kind evidence.Kind, guest, outcome string, endedMs int64, blackoutMs float64) evidence.Record {
		r := evidence.Record{Kind: kind, Outcome: outcome, EndedMs: endedMs, Limits: evidence.WithinBudget(guest, 300)}
		r.Limits[0].Result = evidence.Result{Measured: &blackoutMs, Verdict: evidence.Passed}
		if blackoutMs > 300 {
			r.Limits[0].Verdict = evidence.Failed
		}
		return r
	}
	guests := []api.Guest{{Name: "main1"}, {Name: "main2"}, {Name: "new"}}
	h := newHistory(1000)
	h.add(record(evidence.Move, "main1", "moved", 3000, 40))
	earlier := h.of(guests)
	for _, r := range []evidence.Record{
		record(evidence.Evacuation, "main1", "moved", 2000, 350), // arrives late
		record(evidence.Move, "main1", "refused", 4000, 500),
		record(evidence.Drain, "main1", "emptied", 5000, 350), // each of its moves has a record of its own
		record(evidence.Failover, "main1", "restored", 6000, 9000),
		record(evidence.Move, "main2", "moved", 500, 400),
		record(evidence.Move, "removed", "moved", 2000, 40),
		{Kind: evidence.Drill, Drill: "move main1", EndedMs: 900, Verdict: evidence.Failed},
		{Kind: evidence.Drill, Drill: "move main2", EndedMs: 800, Verdict: evidence.Passed},
	} {
		h.add(r)
	}
	want := api.History{
		Guests: map[string]api.GuestHistory{
			"main1": {
				Moves: map[plan.Outcome]uint64{"moved": 2, "refused": 1}, OverBudget: 1, Failovers: 1,
				LastMove: &api.PastMove{EndedMs: 3000, BlackoutMs: new(40.0), BudgetMs: 300},
			},
			"main2": {LastMove: &api.PastMove{EndedMs: 500, BlackoutMs: new(400.0), BudgetMs: 300}},
		},
		Drills: map[string]api.DrillHistory{"move": {LastMs: 900, LastPassedMs: 800}},
	}
	if got := h.of(guests); !reflect.DeepEqual(got, want) {
		t.Errorf("history = %+v; want %+v", got, want)
	}
	if moves := earlier.Guests["main1"].Moves; len(moves) != 1 || moves["moved"] != 1 {
		t.Errorf("an earlier result has changed to %v", moves)
	}
}
