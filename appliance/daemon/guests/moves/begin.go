package moves

import (
	"context"
	"errors"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

const (
	// beginAttempts limits how often Begin submits one request.
	beginAttempts = 3
	// staleWait is how long Begin waits for this host's cluster state to show why a request was stale.
	staleWait = time.Second
)

// Begin submits the BeginMove command c, which was made from the cluster state s, and returns the ID of the move. A
// standby that begins or ends meanwhile changes the ID and the epoch that the command must have, but not its meaning.
// Begin then submits the command again.
func (h *Host) Begin(ctx context.Context, s replicated.State, c replicated.Command) (id string, err error) {
	for range beginAttempts {
		err = h.Submit(ctx, c)
		if r := (*api.Refusal)(nil); !errors.As(err, &r) || r.Code != string(replicated.Stale) {
			break
		}
		next, ok := h.renumber(ctx, s, *c.BeginMove)
		if !ok {
			break
		}
		c.BeginMove = &next
	}
	return c.BeginMove.ID, err
}

// renumber returns c with a newer ID and epoch. It reports false if there are none, or if the guest has been started
// or moved since the cluster state prev.
func (h *Host) renumber(
	ctx context.Context, prev replicated.State, c replicated.BeginMove,
) (replicated.BeginMove, bool) {
	old, renumbered := prev.Guests[c.Guest], false
	h.Loop.AwaitWithin(ctx, staleWait, func(s replicated.State) bool {
		g, id := s.Guests[c.Guest], s.NextMoveID(c.Guest, c.To)
		_, moving := s.Moves[c.Guest]
		switch {
		case s.Index <= prev.Index:
		case moving || g.Instance != old.Instance || g.LastMove != old.LastMove:
			return true
		case id != c.ID || g.Epoch != c.Epoch:
			c.ID, c.Epoch, renumbered = id, g.Epoch, true
		}
		return renumbered
	})
	return c, renumbered
}
