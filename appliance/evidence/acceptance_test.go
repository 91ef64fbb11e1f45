package evidence

import (
	"strings"
	"testing"
)

func TestAReportMustAgreeWithItsDrills(t *testing.T) {
	drill := func(outcome string) Envelope {
		e, err := seal(Record{
			Version: Version, ID: "a-bbbb-1", Chain: "a-bbbb", Number: 1, Writer: "a", Kind: Drill, Drill: "link a",
			Outcome: outcome,
		}.Evaluate())
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	passed, failed := drill(OutcomeCompleted), drill("aborted")
	check, err := DrillCheck(passed)
	if err != nil {
		t.Fatal(err)
	}
	flattering := check
	flattering.Digest = failed.Digest()
	for name, c := range map[string]struct {
		check  Check
		stored Envelope
		sound  bool
	}{
		"the same record": {check, passed, true},
		"another record":  {check, failed, false},
		"another verdict": {flattering, failed, false},
	} {
		r := Record{Kind: Acceptance, Acceptance: &AcceptanceFacts{Checks: []Check{c.check}}}
		if got := r.Misquotation(func(string) (Envelope, bool) { return c.stored, true }); (got == "") != c.sound {
			t.Errorf("Misquotation() with %s = %q", name, got)
		}
	}
}

func TestAnEmptyReportCannotClaimToHavePassed(t *testing.T) {
	if r := (Record{Kind: Acceptance, Outcome: OutcomeCompleted, Verdict: Passed}); r.Contradiction() == "" {
		t.Error("Contradiction() is empty; want a report without checks rejected")
	}
}

func TestThePageBeginsWithTheAcceptanceReport(t *testing.T) {
	facts := &AcceptanceFacts{Checks: []Check{{Topic: TopicDrill, Subject: "hang a", Result: CheckSkipped, Text: "<why>"}}}
	var page strings.Builder
	err := Page(&page, Report{Records: []Checked{
		{Record: Record{Kind: Drill, Text: "the evidence"}}, {Record: Record{Kind: Acceptance, Site: "north", Acceptance: facts}},
	}}, "")
	before, _, _ := strings.Cut(page.String(), "the evidence")
	if err != nil || !strings.Contains(before, "Acceptance report of site north") ||
		!strings.Contains(before, "skipped<td>hang a<td>&lt;why&gt;") {
		t.Errorf("Page() = %v:\n%s", err, &page)
	}
}
