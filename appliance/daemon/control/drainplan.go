package control

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// drainPlan returns one line for each guest that a drain of the host would move or leave in place.
func (b *Backend) drainPlan(
	ctx context.Context, state replicated.State, host string,
) (moves, stay []string, err error) {
	preflight := b.newPreflight(ctx)
	for _, name := range slices.Sorted(maps.Keys(state.Guests)) {
		g := state.Guests[name]
		if g.Owner != host {
			continue
		}
		list, err := b.explain(ctx, g.Name)
		if err != nil {
			return nil, nil, err
		}
		for _, e := range list {
			if reason := staysBehind(g, e, preflight); reason != "" {
				stay = append(stay, fmt.Sprintf("guest %s stays: %s", g.Name, reason))
			} else {
				moves = append(moves, fmt.Sprintf("guest %s moves to %s: %s", g.Name, e.To, e.Reason))
			}
		}
	}
	return moves, stay, nil
}

// staysBehind returns the reason why the planner or the hosts would refuse to move the guest, or "".
func staysBehind(g replicated.Guest, e plan.Explanation, a *preflight) string {
	reason, passes := e.Stays(true)
	if passes {
		return ""
	}
	if reason != "" {
		return reason
	}
	if _, err := a.move(g, e.To); err != nil {
		return err.Error()
	}
	return ""
}
