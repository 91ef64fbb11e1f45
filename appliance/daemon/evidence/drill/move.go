package drill

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

func planMove(ctx context.Context, d *drill) (plan, error) {
	g, err := runningGuest(d.status, d.request.Target)
	if err != nil {
		return plan{}, err
	}
	to, err := d.destination(ctx, g)
	if err != nil {
		return plan{}, err
	}
	return plan{
		text: fmt.Sprintf("guest %s moves from %s to %s and back", g.Name, g.Owner, to),
		claim: fmt.Sprintf("a planned move never interrupts guest %s for longer than its budget, "+
			"and only one instance runs", g.Name),
		hosts:    []string{g.Owner, to},
		guests:   []string{g.Name},
		limits:   evidence.WithinBudget(g.Name, g.BudgetMs),
		estimate: 2*time.Duration(1+g.MemoryMiB/usualMoveMiBPerS)*time.Second + 3*settleTime,
		steps:    []string{"move " + g.Name + " " + to, "move " + g.Name + " " + g.Owner},
		run: func(ctx context.Context, d *drill) error {
			if err := d.move(ctx, g, to); err != nil {
				return err
			}
			return d.move(ctx, g, g.Owner)
		},
		// If the guest exceeded its blackout budget or failed to move back, do not interrupt it with another move. An
		// operator should investigate first.
		restore: func(ctx context.Context, d *drill) error { return d.checkOwner(ctx, g.Name, g.Owner) },
	}, nil
}

// destination returns the first server to which a dry run of the move succeeds.
func (d *drill) destination(ctx context.Context, g api.Guest) (string, error) {
	err := api.Refusef("not-in-service", "no other server could take guest %s", g.Name)
	for _, h := range d.status.Hosts {
		if h.Role != replicated.Server || h.Name == g.Owner {
			continue
		}
		r := api.MoveRequest{Guest: g.Name, To: h.Name, Force: d.request.Force, DryRun: true}
		if _, err = d.Move(ctx, d.by, r); err == nil {
			return h.Name, nil
		}
	}
	return "", err
}

// moveLimit holds the timeout of a drill's move. It is longer than the default of move.timeout_s, and grows likewise.
var moveLimit = config.Move{TimeoutS: 900}

// move moves the guest and measures its blackout. It returns an error if the move fails or exceeds a limit.
func (d *drill) move(ctx context.Context, g api.Guest, to string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(moveLimit.TimeoutSFor(g.MemoryMiB))*time.Second)
	defer cancel()
	began := time.Now()
	a, err := d.Move(ctx, d.by, api.MoveRequest{Guest: g.Name, To: to, Drill: true, Force: d.request.Force})
	if err != nil {
		return err
	}
	var last api.Progress
	var figures []byte
	err = d.Progress(ctx, api.OperationRequest{ID: a.Operation}, func(p api.Progress) {
		if last = p; len(p.Result) > 0 {
			figures = p.Result
		}
	})
	stop := evidence.StopOf(g.Name, a.Operation, figures)
	if d.request.Kind == replicated.DrillMove {
		d.stops = append(d.stops, stop)
	}
	if err != nil {
		return fmt.Errorf("follow move %s: %w", a.Operation, err)
	}
	if last.Outcome != evidence.OutcomeMoved {
		return fmt.Errorf("move %s of guest %s to %s: %s: %s", a.Operation, g.Name, to, last.Outcome, last.Reason)
	}
	clock.Pause(ctx, settleTime)
	r := evidence.Record{Outcome: last.Outcome, Limits: evidence.WithinBudget(g.Name, g.BudgetMs),
		Stops: []evidence.Stop{stop}}
	r.Hosts, r.Measured = d.Measurements(ctx, time.Since(began), []string{g.Name})
	r = r.Evaluate()
	if blackout := r.Limits[0]; blackout.By != "" && blackout.Measured == nil {
		return fmt.Errorf("move %s: %s", a.Operation, blackout.Reason) // the guest is still silent
	}
	if r.Verdict == evidence.Failed {
		return fmt.Errorf("move %s: %s", a.Operation, r.VerdictReason)
	}
	d.step("guest %s runs on %s; %s", g.Name, to, r.Limits[0])
	return nil
}

// checkOwner returns an error unless the named guest is on the given host.
func (d *drill) checkOwner(ctx context.Context, name, host string) error {
	s, err := d.Status(ctx)
	if err != nil {
		return err
	}
	if g, _ := guest(s, name); g.Owner != host {
		return fmt.Errorf("guest %s is left on %q: find the cause, then run `bumpless guest move %s %s`", name,
			g.Owner, name,
			host)
	}
	return nil
}
