package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"bumpless/appliance/evidence"
)

// Fact is a named detail of a signed record, as text for users.
type Fact struct{ Name, Text string }

// RecordFacts returns all details of a signed record. A name can occur several times.
func RecordFacts(r evidence.Record) (facts []Fact) {
	line := func(name, text string) {
		if text != "" {
			facts = append(facts, Fact{name, text})
		}
	}
	outcome := r.Outcome
	if r.OutcomeReason != "" {
		outcome += ": " + r.OutcomeReason
	}
	line("verdict", r.Conclusion())
	line("outcome", outcome)
	line("by", strings.TrimSpace(r.RequestedBy.Name+" "+r.RequestedBy.Role)+
		evidence.Via(r.RequestedBy.Name, r.RequestedBy.Via))
	if a := r.ApprovedBy; a != nil {
		line("approved", a.Name+" "+a.Role+evidence.Via(a.Name, a.Via))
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
	if a := r.Acceptance; a != nil {
		for _, c := range a.Checks {
			line("check", c.Result.String()+": "+c.String())
		}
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
			fmt.Sprintf("%s%s: release %s, site file %.12s", h.Name, tested, cmp.Or(h.Release, "unknown"),
				cmp.Or(h.SiteFile, "unknown")))
	}
	for _, p := range r.Steps {
		line("step", time.UnixMilli(p.AtMs).Format("15:04:05.000")+"  "+p.Text)
	}
	return facts
}
