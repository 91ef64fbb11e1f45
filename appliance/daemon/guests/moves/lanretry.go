package moves

import (
	"context"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// retryTimeout is how long to wait for a failed move to be marked finished in the cluster state.
const retryTimeout = 30 * time.Second

// retryOverOtherLAN returns the command that repeats a user's move after one of two LANs failed, and whether to
// propose it. A move is retried once, in the same user's name. A drain retries its own moves. The new move avoids
// the unreachable LAN automatically.
func retryOverOtherLAN(s replicated.State, m replicated.Move, r migratorapi.Result) (replicated.Command, bool) {
	if !r.LinkBroke || r.Outcome != migratorapi.Failed || m.By.Role == replicated.RoleHost || m.Retry {
		return replicated.Command{}, false
	}
	g, ended := s.Guests[m.Guest], false
	if past, known := s.FindMove(m.ID); known {
		ended = past.Phase == replicated.Finished && past.Outcome == plan.Failed && past.Cancelled == ""
	}
	c := replicated.Command{
		Version: replicated.CommandVersion,
		By:      m.By,
		BeginMove: &replicated.BeginMove{
			ID:     s.NextMoveID(g.Name, m.To),
			Guest:  g.Name,
			To:     m.To,
			Epoch:  g.Epoch,
			Cause:  m.Cause,
			Retry:  true,
			Reason: m.Reason,
		},
	}
	// Do not override a request that was made for the guest in the meantime.
	return c, ended && g.LastMove == m.ID && g.Owner == m.From && g.WantRunning
}

// tryAgain waits until the cluster state shows the move as failed, and then requests it again.
func (h *Host) tryAgain(ctx context.Context, m replicated.Move, r migratorapi.Result) {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	h.Loop.Await(ctx, func(s replicated.State) bool {
		c, failed := retryOverOtherLAN(s, m, r)
		if failed {
			h.Log.Info("a LAN failure ended the move; it is tried once more", "move", m.ID, "as", c.BeginMove.ID,
				"reason", r.Reason)
			if _, err := h.Begin(api.WithRoute(ctx, api.Move.Route), s, c); err != nil {
				h.Log.Warn("cannot retry the move; the guest stays on this host", "move", m.ID, "error", err)
			}
		}
		return failed
	})
}
