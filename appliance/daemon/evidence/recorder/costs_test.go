package recorder

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
)

func TestCostsAreMedianOfRecentMoves(t *testing.T) {
	var list []evidence.Record
	add := func(guest, outcome string, silence float64, bytes int) {
		l := evidence.WithinBudget(guest, 300)
		l[0].Measured = &silence
		list = append(list, evidence.Record{
			ID:      fmt.Sprint(len(list)),
			Kind:    evidence.Move,
			BeganMs: int64(len(list)),
			Outcome: outcome,
			Limits:  l,
			Figures: json.RawMessage(fmt.Sprintf(`{"link_bytes":%d}`, bytes)),
		})
	}
	add("scada", "moved", 290, 900<<20) // an old move with a heavier workload
	for i := range 5 {
		add("scada", "moved", float64(100+i), (40+i)<<20)
	}
	add("scada", "rolled-back", 250, 1<<20)
	add("main1", "refused", 0, 7<<20)
	load := func(id string) (evidence.Record, error) {
		return list[slices.IndexFunc(list, func(r evidence.Record) bool { return r.ID == id })], nil
	}
	got := costs(list, load)
	if want := (plan.MoveCost{PauseMs: 102, MiB: 42, Moves: 5}); len(got) != 1 || got["scada"] != want {
		t.Errorf("costs() = %+v; want %+v of scada alone", got, want)
	}
	for _, wantMiB := range []int{43, 43, 44, 44, 0} {
		add("scada", "moved", 100, 0)
		list[len(list)-1].Figures = json.RawMessage(`{"link_bytes":2000000,"standby":true}`)
		if got := costs(list, load)["scada"]; got.MiB != wantMiB || got.Moves != 5 {
			t.Errorf("after a move from a standby, costs() = %+v; want %d MiB and 5 moves", got, wantMiB)
		}
	}
}
