package output

import (
	"bytes"
	"strings"
	"testing"

	"bumpless/appliance/evidence"
)

func TestEveryViewOfARecordShowsItsVerdict(t *testing.T) {
	for want, blackoutMs := range map[string]*float64{"passed": new(90.0), "failed": new(350.0), "not measured": nil} {
		r := evidence.Record{
			Kind:     evidence.Drill,
			Outcome:  evidence.OutcomeCompleted,
			Limits:   evidence.WithinBudget("scada", 300)[:1],
			Measured: []evidence.Measurement{{Host: "witness", Guest: "scada", MinBlackoutMs: blackoutMs}},
		}.Evaluate()
		var list, details, verified bytes.Buffer
		PrintRecords(&list, []evidence.Record{r})
		PrintRecord(&Screen{Out: &details}, r)
		PrintEvidence(&Screen{Out: &verified}, evidence.Report{Records: []evidence.Checked{{Record: r}}})
		first, _, _ := strings.Cut(verified.String(), "\n")
		for _, out := range []string{list.String(), details.String(), first} {
			if !strings.Contains(out, want) || want != "passed" && strings.Contains(out, "passed") {
				t.Errorf("the output is %q; want only the verdict %q", out, want)
			}
		}
	}
}
