package moves

import (
	"context"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// askBeforeStop decides whether the guest may be stopped for its move. It runs the tests' hook, checks the
// guest's partners, and then asks the agent. The hook runs first because it may be slow; the lease is checked last.
func (h *Host) askBeforeStop(ctx context.Context, m replicated.Move) {
	var err error
	if h.BeforeStop != nil {
		err = h.BeforeStop(ctx)
	}
	passes := false
	if err == nil {
		err = h.MayStop(ctx, m)
		passes = err != nil
	}
	if err != nil {
		h.Log.Warn("the move may not stop the guest; the guest keeps running here", "move", m.ID, "error", err)
		if g := h.migrators.get(m.ID); g != nil {
			g.blocked.Store(passes)
			g.Refuse(err.Error()) // if the migrator has died, followMigrator reports that
		}
		return
	}
	h.Loop.Post(ctx, agent.MoveAsksToStop{Move: m.ID})
}

// blocked returns the outcome of a move that is temporarily blocked by the guest's redundant partner or by a protection
// event. For an automatic move the outcome is "failed" rather than "refused", because a failed move is retried after a
// delay. A refused move is retried only after a new request or a change of a host or guest.
func blockedOutcome(m replicated.Move) plan.Outcome {
	if m.By.Role == replicated.RoleHost {
		return plan.Failed
	}
	return plan.Refused
}
