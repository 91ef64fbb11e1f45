package output

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/ha/replicated"
)

func clock(ms int64) string { return time.UnixMilli(ms).Format("2006-01-02 15:04:05") }

// PrintRecords prints a table with one line for each signed record.
func PrintRecords(w io.Writer, list []evidence.Record) {
	rows := [][]string{{"TIME", "RECORD", "WHAT", "VERDICT"}}
	for _, r := range list {
		rows = append(rows, []string{clock(r.EndedMs), r.ID, r.Headline(), cmp.Or(r.Verdict.String(), "-")})
	}
	Table(w, rows)
}

// PrintRecord prints all details of a signed record.
func PrintRecord(s *Screen, r evidence.Record) {
	s.Printf("%s  %s\n%s\n", r.ID, clock(r.EndedMs), r.Text)
	for _, f := range api.RecordFacts(r) {
		s.Printf("%-10s %s\n", f.Name, f.Text)
	}
}

// PrintEvidence prints the result of verifying signed records: each record, the gaps, and a summary.
func PrintEvidence(s *Screen, r evidence.Report) {
	for _, c := range r.Records {
		state := "signed by " + strings.Join(c.SignedBy, " and ")
		if c.Problem != "" {
			state = "NOT SOUND: " + c.Problem
		}
		s.Printf("%s  %s\n    %s\n", c.ID, c.Summary(), state)
	}
	for _, m := range r.Missing {
		s.Printf("NOT SOUND: %s\n", m)
	}
	if !r.RevocationsChecked {
		s.Printf("revoked certificates were not checked: pass --revoked FILE\n")
	}
	sound := slices.DeleteFunc(slices.Clone(r.Records), func(c evidence.Checked) bool { return c.Problem != "" })
	verdicts := map[evidence.Verdict]int{}
	for _, c := range sound {
		verdicts[c.Verdict]++
	}
	s.Printf("verdicts: %d passed, %d failed, %d not measured\n", verdicts[evidence.Passed], verdicts[evidence.Failed],
		verdicts[evidence.NotMeasured])
	s.Printf("%d of %d records are sound, %s between them\n", len(sound), len(r.Records),
		api.Count(len(r.Missing), "gap"))
}

// PrintRevocations prints one line for each revoked certificate.
func PrintRevocations(s *Screen, list replicated.Revocations) {
	if len(list) == 0 {
		s.Printf("no certificate is revoked\n")
	}
	for _, r := range list {
		why := "all signatures are void"
		if r.RetiredAtMs != 0 {
			why = "retired on " + time.UnixMilli(r.RetiredAtMs).UTC().Format(time.DateOnly)
		}
		s.Printf("%s  %s  %s\n", r.Serial, cmp.Or(r.Name, "-"), why)
	}
}
