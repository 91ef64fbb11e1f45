package move

import (
	"context"

	"bumpless/migrate/gatewayapi"
)

// Daemon is what the daemon of the host does for a move that it has started.
type Daemon struct {
	// Report takes the move's events, in order. It must not wait.
	Report func(gatewayapi.Event)
	// AllowStop answers whether the source's guest may be stopped now: the daemon checks its
	// lease, the quorum and the other protection. nil: it may.
	AllowStop func(ctx context.Context) error
	// Runs: the daemons know that the guest runs at the destination.
	Runs <-chan struct{}
	// GoOn ends a pause (PauseAt), for tests.
	GoOn <-chan struct{}
}

// pause waits in a phase, for tests.
func (d Daemon) pause(ctx context.Context, now, at gatewayapi.Phase) {
	if now != at {
		return
	}
	select {
	case <-d.GoOn:
	case <-ctx.Done():
	}
}
