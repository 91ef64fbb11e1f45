//go:build knownbugs

package drill

import (
	"context"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

// unmeasuredSite returns no measurements, like a real site for a guest created with `guest add`.
type unmeasuredSite struct{ site }

func (unmeasuredSite) Measurements(context.Context, time.Duration, []string) ([]audit.Host, []audit.Measurement) {
	return []audit.Host{{Name: "w"}}, nil
}

func (s unmeasuredSite) Write(_ context.Context, d audit.Draft) (audit.Record, error) {
	s.written = append(s.written, d)
	d.ID = "w-abcd-1"
	return d.Record, nil
}

// Known bug: the operator sees "the drill failed", but the signed record has the outcome "passed".
func TestDrillRecordMatchesReportedOutcome(t *testing.T) {
	f := newFakeSite()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // makes all pauses return immediately
	var last api.DrillLine
	err := Run(ctx, unmeasuredSite{site{f}}, api.Caller{Name: "eva", Role: api.Operator},
		api.DrillRequest{Kind: "move", Target: "g"}, func(l api.DrillLine) { last = l })
	if err != nil || len(f.written) != 1 {
		t.Fatalf("Run() = %v, with %d records; want one", err, len(f.written))
	}
	if signed := f.written[0].Outcome; signed != last.Outcome {
		t.Errorf("the record's outcome is %q, but the operator saw %q", signed, last.Text)
	}
}
