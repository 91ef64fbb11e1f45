package control

import (
	"context"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// drainPlan predicts a drain of the host, including the hosts' own checks of each move.
func (b *Backend) drainPlan(ctx context.Context, state replicated.State, r api.HostRequest) plan.Drained {
	leader := b.Raft.Leader()
	lastContacts := b.Cluster.LastContacts(ctx, leader)
	preflight := b.newPreflight(ctx)
	f := b.facts(b.Loop.Snapshot(), leader, lastContacts)
	for i := range f.Guests {
		f.Guests[i].Forced = r.Force
	}
	return plan.IfDrained(f, r.Host, func(route plan.Route) string {
		if _, err := preflight.move(state.Guests[route.Guest], route.To); err != nil {
			return err.Error()
		}
		return ""
	})
}

// drainLines returns one line for each guest of a drained host, and a warning for each server that the site could not
// lose after the drain.
func drainLines(d plan.Drained, host string) (lines []string) {
	for _, m := range d.Moves {
		lines = append(lines, fmt.Sprintf("guest %s moves to %s: %s", m.Guest, m.To, m.Reason))
	}
	for _, s := range d.Stay {
		lines = append(lines, fmt.Sprintf("guest %s stays: %s", s.Guest, s.Reason))
	}
	lines = append(lines, d.Disks...)
	for _, loss := range losses(d.After) {
		switch {
		case loss.Host == host && (len(d.Stay) > 0 || !loss.Tolerated):
			lines = append(lines, fmt.Sprintf("if you then switch %s off: %s", host, loss.Consequences()))
		case !loss.Tolerated:
			lines = append(lines, fmt.Sprintf("if %s is lost meanwhile: %s", loss.Host, loss.Consequences()))
		}
	}
	return lines
}
