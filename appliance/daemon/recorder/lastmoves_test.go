package recorder

import (
	"encoding/json"
	"fmt"
	"testing"

	"bumpless/appliance/audit"
)

func TestLastMovesReadsRecords(t *testing.T) {
	store, err := audit.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const day = 24 * 3600 * 1000
	write := func(kind audit.Kind, guest string, endedMs int64, stopMs int) {
		r := audit.Record{
			Kind:    kind,
			Writer:  "a",
			EndedMs: endedMs,
			Limits:  audit.WithinBudget(guest, 300),
			Figures: json.RawMessage(fmt.Sprintf(`{"stop_ms":%d}`, stopMs)),
		}
		if _, err := store.Write(r, func(audit.Envelope) []audit.Signature {
			return make([]audit.Signature, 1)
		}); err != nil {
			t.Fatal(err)
		}
	}
	write(audit.Move, "g", 1*day, 1) // too old
	write(audit.Move, "g", 40*day, 2)
	write(audit.Evacuation, "g", 41*day, 3)
	write(audit.Move, "h", 42*day, 4)
	write(audit.Failover, "g", 43*day, 5)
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
