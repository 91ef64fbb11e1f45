package output

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	"bumpless/ha/replicated"
)

func clock(ms int64) string { return time.UnixMilli(ms).Format("2006-01-02 15:04:05") }

// PrintRecords prints a table with one line for each audit record.
func PrintRecords(w io.Writer, list []audit.Record) {
	rows := [][]string{{"TIME", "RECORD", "WHAT", "VERDICT"}}
	for _, r := range list {
		what := r.Text
		if r.Outcome != "" {
			what += ": " + r.Outcome
		}
		if r.Kind == audit.Note {
			what = "note about " + r.About + ": " + r.Text
		}
		rows = append(rows, []string{clock(r.EndedMs), r.ID, what, cmp.Or(r.Verdict.String(), "-")})
	}
	Table(w, rows)
}

// PrintRecord prints all details of an audit record.
func PrintRecord(s *Screen, r audit.Record) {
	s.Printf("%s  %s\n%s\n", r.ID, clock(r.EndedMs), r.Text)
	line := func(name, text string) {
		if text != "" {
			s.Printf("%-10s %s\n", name, text)
		}
	}
	outcome := r.Outcome
	if r.OutcomeReason != "" {
		outcome += ": " + r.OutcomeReason
	}
	line("verdict", r.Conclusion())
	line("outcome", outcome)
	line("by", strings.TrimSpace(r.RequestedBy.Name+" "+r.RequestedBy.Role)+
		Via(r.RequestedBy.Name, r.RequestedBy.Via))
	if a := r.ApprovedBy; a != nil {
		line("approved", a.Name+" "+a.Role+Via(a.Name, a.Via))
	}
	if o := r.Override; o != nil {
		line("forced", o.Text)
	}
	line("cause", r.Cause)
	line("reason", r.Reason)
	line("claim", r.Claim)
	if b := r.Backup; b != nil {
		line("index", b.Index)
		line("guests", strings.Join(b.Guests, ", "))
		line("read", Size(b.ReadBytes))
	}
	for _, l := range r.Limits {
		text := l.String()
		if l.By != "" {
			text += ", measured by " + l.By
		}
		line("limit", text+": "+l.Verdict.String())
	}
	for _, m := range r.Measured {
		line("received", fmt.Sprintf("guest %s by %s: %s", m.Guest, m.Host, m))
	}
	for _, h := range r.Hosts {
		tested := ""
		if h.UnderTest {
			tested = ", under test"
		}
		line("host",
			fmt.Sprintf("%s%s: release %s, site file %.12s", h.Name, tested, orNone(h.Release), orNone(h.SiteFile)))
	}
	for _, p := range r.Steps {
		line("step", time.UnixMilli(p.AtMs).Format("15:04:05.000")+"  "+p.Text)
	}
}

func orNone(text string) string {
	if text == "" {
		return "unknown"
	}
	return text
}

// PrintEvidence prints the result of verifying audit records: each record, the gaps, and a summary.
func PrintEvidence(s *Screen, r audit.Report) {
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
	sound := slices.DeleteFunc(slices.Clone(r.Records), func(c audit.Checked) bool { return c.Problem != "" })
	verdicts := map[audit.Verdict]int{}
	for _, c := range sound {
		verdicts[c.Verdict]++
	}
	s.Printf("verdicts: %d passed, %d failed, %d not measured\n", verdicts[audit.Passed], verdicts[audit.Failed],
		verdicts[audit.NotMeasured])
	s.Printf("%d of %d records are sound, %s between them\n", len(sound), len(r.Records),
		api.Count(len(r.Missing), "gap"))
}

// Via returns the words that name the host on whose statement a user's name rests, or "" if the name shows that host.
func Via(user, host string) string {
	if host == "" || user == "root@"+host {
		return ""
	}
	return " via " + host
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
