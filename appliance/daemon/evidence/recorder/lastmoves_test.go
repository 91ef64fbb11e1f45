package recorder

import (
	"encoding/json"
	"fmt"
	"testing"

	"bumpless/appliance/evidence"
)

func TestLastMovesReadsRecords(t *testing.T) {
	store, err := evidence.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const day = 24 * 3600 * 1000
	write := func(kind evidence.Kind, guest string, endedMs int64, stopMs int) {
		r := evidence.Record{
			Kind:    kind,
			Writer:  "a",
			EndedMs: endedMs,
			Limits:  evidence.WithinBudget(guest, 300),
			Figures: json.RawMessage(fmt.Sprintf(`{"stop_ms":%d}`, stopMs)),
		}
		if _, err := store.Write(r, func(evidence.Envelope) []evidence.Signature {
			return make([]evidence.Signature, 1)
		}); err != nil {
			t.Fatal(err)
		}
	}
	write(evidence.Move, "g", 1*day, 1) // too old
	write(evidence.Move, "g", 40*day, 2)
	write(evidence.Evacuation, "g", 41*day, 3)
	write(evidence.Move, "h", 42*day, 4)
	write(evidence.Failover, "g", 43*day, 5)
	r := &Recorder{Deps: Deps{Store: store}}
	for _, c := range []struct {
		guest string
		most  int
		want  string
	}{{"g", 5, "[3 2]"}, {"g", 1, "[3]"}, {"", 5, "[4 3 2]"}, {"unknown", 5, "[]"}} {
		stops := []float64{}
		for _, m := range r.LastMoves(func(guest string) bool { return c.guest == "" || c.guest == guest }, c.most, 0,
			45*day) {
			stops = append(stops, m.StopMs)
		}
		if got := fmt.Sprint(stops); got != c.want {
			t.Errorf("LastMoves(%q, %d) stopped for %s ms; want %s", c.guest, c.most, got, c.want)
		}
	}
}
