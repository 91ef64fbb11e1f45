package commission

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
)

// Commissioner commissions a site.
type Commissioner struct {
	Selection
	Conn api.Conn
	// At connects to the named host, or returns an error if the user can reach the site only through Conn.
	At func(host string) (api.Conn, error)
	// Wait bounds each wait for guests that boot and for replicas.
	Wait time.Duration
	// Reason is stored in the records.
	Reason string
	// OnStep reports the progress. While the site is not ready, it is called for each poll.
	OnStep func(api.Progress)
	// OnDoctor reports the findings of one host.
	OnDoctor func(api.DoctorReport)
}

// The phases of the lines of a commissioning, apart from api.PhaseWait.
const (
	PhaseDoctor = "doctor"
	PhaseDrill  = "drill"
	PhaseReport = "report"
)

func (c Commissioner) step(phase, format string, args ...any) {
	c.OnStep(api.Progress{AtMs: time.Now().UnixMilli(), Phase: phase, Text: fmt.Sprintf(format, args...)})
}

// Run runs the drills of the plan, and lets the site write the report. It returns the report's ID and all records since
// the first drill. No drill starts after a drill has failed, or while the site has not recovered.
func (c Commissioner) Run(ctx context.Context, plan Plan) (id string, records []evidence.Envelope, err error) {
	request := api.AcceptanceRequest{Reason: c.Reason}
	if request.Start, err = call(ctx, c.callTimeout(), c.Conn, api.BeginAcceptance, api.Nothing{}); err != nil {
		return "", nil, err
	}
	obstacle, drilled := "", false
	for _, d := range plan {
		if d.Runs() && obstacle == "" {
			if obstacle, err = c.drill(ctx, plan, d); err != nil {
				return "", nil, err
			}
			drilled = true
		}
		o := api.OmittedDrill{Drill: d.Name(), Reason: d.Skipped + d.Prevented, Skipped: d.Skipped != ""}
		if d.Runs() {
			o.Reason = obstacle // the daemon ignores it for a drill that has a record
		}
		if o.Reason != "" {
			request.Omitted = append(request.Omitted, o)
		}
	}
	if drilled && obstacle == "" {
		if err := c.awaitQuiet(ctx); err != nil {
			return "", nil, err
		}
	}
	c.step(PhaseReport, "checking all hosts again, and writing the report")
	written, err := call(ctx, c.callTimeout(), c.Conn, api.WriteAcceptance, request)
	if err != nil {
		return "", nil, err
	}
	for _, one := range written.Records {
		list, err := call(ctx, c.callTimeout(), c.Conn, api.ListRecords, api.RecordsRequest{ID: one})
		if err != nil {
			return "", nil, fmt.Errorf("the report is record %s, but record %s cannot be fetched: %w", written.Record, one, err)
		}
		records = append(records, list...)
	}
	return written.Record, records, nil
}

// drill runs one drill, and waits until the site has recovered. It returns a reason if no further drill may start.
func (c Commissioner) drill(ctx context.Context, plan Plan, d Drill) (obstacle string, err error) {
	// The user may have taken long to confirm the plan.
	s, lacking, err := c.awaitReady(ctx)
	if err != nil || lacking != "" {
		return "the site is not ready: " + lacking, err
	}
	if change := c.outdated(ctx, plan, s, d); change != "" {
		return fmt.Sprintf("the site has changed since drill %s was planned: %s", d.Name(), change), nil
	}
	r := d.request()
	r.Reason = c.Reason
	var last api.Progress
	err = r.Endpoint().Call(ctx, d.conn, r, func(l api.Progress) {
		if last = l; l.Text != "" {
			c.OnStep(api.Progress{AtMs: l.AtMs, Phase: PhaseDrill, Text: d.Name() + ": " + l.Text, Approve: l.Approve})
		}
	})
	var refusal *api.Refusal
	switch {
	case errors.As(err, &refusal):
		c.step(PhaseDrill, "%s: refused: %s", d.Name(), refusal.Text)
		return fmt.Sprintf("drill %s was refused: %s", d.Name(), refusal.Text), nil
	case err != nil && last.Outcome == "":
		return "", fmt.Errorf("no report was written, so repeat the command after drill %s: %v", d.Name(), err)
	case last.Outcome != string(evidence.Passed) && last.Outcome != string(evidence.NotMeasured):
		return fmt.Sprintf("drill %s has failed", d.Name()), nil
	}
	if _, lacking, err := c.awaitReady(ctx); err != nil || lacking != "" {
		return fmt.Sprintf("the site has not recovered from drill %s: %s", d.Name(), lacking), err
	}
	return "", nil
}
