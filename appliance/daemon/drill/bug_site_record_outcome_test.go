//go:build knownbugs

package drill

import (
	"context"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
)

// deafSite measures nothing, as a site does of every guest that `guest add` has brought.
type deafSite struct{ site }

func (deafSite) Measurements(context.Context, time.Duration, []string) ([]audit.Host, []audit.Measurement) {
	return []audit.Host{{Name: "w"}}, nil
}

func (s deafSite) Write(_ context.Context, d audit.Draft) (audit.Record, error) {
	s.written = append(s.written, d)
	d.ID = "w-abcd-1"
	return d.Record, nil
}

// The operator is told "the drill failed"; the auditor gets a signed record that says "passed".
func TestTheRecordOfADrillSaysWhatTheOperatorWasTold(t *testing.T) {
	f := newFakeSite()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // no pause lasts
	var last api.DrillLine
	err := Run(ctx, deafSite{site{f}}, api.Caller{Name: "eva", Role: api.Operator}, api.DrillRequest{Kind: "move", Target: "g"}, func(l api.DrillLine) { last = l })
	if err != nil || len(f.written) != 1 {
		t.Fatalf("Run() = %v, with %d records; want one", err, len(f.written))
	}
	if signed := f.written[0].Outcome; signed != last.Outcome {
		t.Errorf("the record says %q; the operator was told %q", signed, last.Text)
	}
}
