package moves

import (
	"context"
	"time"

	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
)

// retryPoll is how often the log is looked at meanwhile.
const retryPoll = 5 * time.Millisecond

// againWithin bounds the wait for the log to close the move that failed.
const againWithin = 30 * time.Second

// retryOverOtherLAN of a move that a person ordered, and that one of two LANs ended: at
// most one, in that person's name. What a drain moves is moved again anyway. The
// connections of a new move leave out a LAN that does not answer.
func retryOverOtherLAN(s replicated.State, m replicated.Move, r gatewayapi.Result) (replicated.Command, bool) {
	if !r.LinkBroke || r.Outcome != gatewayapi.Failed || m.By.Role == replicated.RoleHost || m.Retry {
		return replicated.Command{}, false
	}
	g, ended := s.Guests[m.Guest], false
	if past, known := s.FindMove(m.ID); known {
		ended = past.Phase == replicated.Finished && past.Outcome == replicated.Failed
	}
	c := replicated.Command{Version: replicated.CommandVersion, By: m.By, BeginMove: &replicated.BeginMove{ID: replicated.MoveID(g.Name, g.Epoch+1), Guest: g.Name,
		To: m.To, Epoch: g.Epoch, Cause: m.Cause, Retry: true, Reason: m.Reason}}
	// Whoever ordered something else meanwhile is not overruled.
	return c, ended && g.LastMove == m.ID && g.Owner == m.From && g.WantRunning
}

// tryAgain waits until the log has closed the move, and orders it once more.
func (h *Host) tryAgain(ctx context.Context, m replicated.Move, r gatewayapi.Result) {
	ctx, cancel := context.WithTimeout(ctx, againWithin)
	defer cancel()
	for ctx.Err() == nil {
		if c, ok := retryOverOtherLAN(h.Loop.State(), m, r); ok {
			h.Log.Info("a LAN ended the move: it is tried once more", "move", m.ID, "as", c.BeginMove.ID, "reason", r.Reason)
			if err := h.Order(ctx, c); err != nil {
				h.Log.Warn("try a move once more", "move", m.ID, "error", err)
			}
			return
		}
		time.Sleep(retryPoll)
	}
}
