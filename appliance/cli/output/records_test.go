package output

import (
	"bytes"
	"strings"
	"testing"

	"bumpless/appliance/audit"
)

func TestEveryViewOfARecordShowsItsVerdict(t *testing.T) {
	for want, blackoutMs := range map[string]*float64{"passed": new(90.0), "failed": new(350.0), "not measured": nil} {
		r := audit.Record{
			Kind:     audit.Drill,
			Outcome:  audit.OutcomeCompleted,
			Limits:   audit.WithinBudget("scada", 300)[:1],
			Measured: []audit.Measurement{{Host: "witness", Guest: "scada", MinBlackoutMs: blackoutMs}},
		}.Evaluate()
		var list, details, verified bytes.Buffer
		PrintRecords(&list, []audit.Record{r})
		PrintRecord(&Screen{Out: &details}, r)
		PrintEvidence(&Screen{Out: &verified}, audit.Report{Records: []audit.Checked{{Record: r}}})
		first, _, _ := strings.Cut(verified.String(), "\n")
		for _, out := range []string{list.String(), details.String(), first} {
			if !strings.Contains(out, want) || want != "passed" && strings.Contains(out, "passed") {
				t.Errorf("the output is %q; want only the verdict %q", out, want)
			}
		}
	}
}
