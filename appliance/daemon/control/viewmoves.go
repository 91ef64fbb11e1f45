package control

import (
	"cmp"
	"fmt"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// recentMoves returns the moves in progress, and then the last finished moves. Both start with the newest.
func recentMoves(s replicated.State) []api.MoveStatus {
	moves := movesOf(s)
	slices.SortFunc(moves, func(a, b replicated.Move) int { return cmp.Compare(a.Index, b.Index) })
	list := []api.MoveStatus{}
	for _, m := range slices.Backward(slices.Concat(s.PastMoves[max(0, len(s.PastMoves)-api.MaxRecentMoves):], moves)) {
		list = append(list, api.MoveStatus{
			ID: m.ID, Guest: m.Guest, From: m.From, To: m.To, BudgetMs: m.BudgetMs, Cause: m.Cause, By: m.By.Name,
			Reason: m.Reason, Outcome: m.Outcome, OutcomeReason: m.OutcomeReason, Late: m.Late,
		})
	}
	return list
}

// maintenance returns an entry for each host that is being drained or is out of service.
func maintenance(s replicated.State, status api.Status, reports map[string]api.AgedReport) []api.MaintenanceStatus {
	list := []api.MaintenanceStatus{}
	for _, line := range status.Hosts {
		h := s.Hosts[line.Name]
		if h.Service != plan.Draining && h.Service != plan.Maintenance {
			continue
		}
		m := api.MaintenanceStatus{Host: h.Name, By: h.By.Name}
		m.Caution, m.CanSwitchOff = canSwitchOff(s, status, h)
		if m.CanSwitchOff && status.Leader == "" {
			m.Caution, m.CanSwitchOff = "no leader is known, so the state of the other hosts is unknown", false
		}
		if pending := pendingReplicas(s, reports); m.CanSwitchOff && len(pending) > 0 {
			m.CanSwitchOff = false
			m.Caution = fmt.Sprintf("the replica of %v is not in sync yet, so that guest cannot fail over", pending[0])
		}
		list = append(list, m)
	}
	return list
}

// canSwitchOff reports whether the guests keep running if a drained host is switched off now. caution gives the reason
// if they do not, and otherwise a warning or "".
func canSwitchOff(s replicated.State, status api.Status, h replicated.Host) (caution string, ok bool) {
	if h.Service != plan.Maintenance {
		return "", false
	}
	votes := map[string]bool{}
	for _, other := range status.Hosts {
		if other.Votes {
			votes[other.Name] = true
		}
	}
	if caution, ok = cluster.WithVoters(s, votes).Without(h.Name); !ok {
		return caution, false
	}
	// State.Without does not know which hosts are unreachable.
	voters, remaining := len(votes), 0
	for name := range votes {
		if name != h.Name && status.Reaches(name) {
			remaining++
		}
	}
	if remaining <= voters/2 {
		return fmt.Sprintf("only %d of the %d hosts would answer, which is no quorum: switching it off would stop guests",
			remaining, voters), false
	}
	return caution, true
}
