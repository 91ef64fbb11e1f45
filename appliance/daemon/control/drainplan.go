package control

import (
	"context"
	"errors"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// drainPlan predicts a drain of the host, including the hosts' own checks of each move.
func (b *Backend) drainPlan(ctx context.Context, state replicated.State, r api.HostRequest) plan.Drained {
	preflight := b.newPreflight(ctx)
	f := b.facts(b.Loop.Snapshot())
	for i := range f.Guests {
		f.Guests[i].Forced = r.Force
	}
	return plan.IfDrained(f, r.Host, func(guest, to string) string {
		_, err := b.checkMove(ctx, preflight, state.Guests[guest], to)
		if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) {
			return refusal.Text
		} else if err != nil {
			return err.Error()
		}
		return ""
	})
}

// describeDrain converts the prediction of a host's drain for the API.
func describeDrain(d plan.Drained, host string) api.DrainPlan {
	p := api.DrainPlan{Guests: []api.DrainedGuest{}, Disks: d.Disks}
	for _, m := range d.Moves {
		p.Guests = append(p.Guests, api.DrainedGuest{Guest: m.Guest, To: m.To, Reason: m.Reason})
	}
	for _, s := range d.Stay {
		p.Guests = append(p.Guests, api.DrainedGuest{Guest: s.Guest, Reason: s.Reason})
	}
	for _, loss := range losses(d.After) {
		if !loss.Tolerated || loss.Host == host && len(d.Stay) > 0 {
			p.IfLost = append(p.IfLost, loss)
		}
	}
	return p
}

// drainLines returns the plan as text.
func drainLines(p api.DrainPlan, host string) (lines []string) {
	for _, g := range p.Guests {
		if g.To != "" {
			lines = append(lines, fmt.Sprintf("guest %s moves to %s: %s", g.Guest, g.To, g.Reason))
		} else {
			lines = append(lines, fmt.Sprintf("guest %s stays: %s", g.Guest, g.Reason))
		}
	}
	lines = append(lines, p.Disks...)
	for _, loss := range p.IfLost {
		if loss.Host == host {
			lines = append(lines, fmt.Sprintf("if you then switch %s off: %s", host, loss.Consequences()))
		} else {
			lines = append(lines, fmt.Sprintf("if %s is lost meanwhile: %s", loss.Host, loss.Consequences()))
		}
	}
	return lines
}
