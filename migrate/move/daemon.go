package move

import (
	"context"

	"bumpless/migrate/gatewayapi"
)

// Daemon connects a move to the host's daemon that started it.
type Daemon struct {
	// Report is called with each of the move's events, in sequence. It must not block.
	Report func(gatewayapi.Event)
	// AllowStop returns nil if the source may stop the guest now. The daemon checks its lease, the quorum and the
	// guest's partner. If AllowStop is nil, the stop is always allowed.
	AllowStop func(ctx context.Context) error
	// Runs signals that the daemons have confirmed that the guest runs at the destination.
	Runs <-chan struct{}
	// GoOn ends a pause (PauseAt), for tests.
	GoOn <-chan struct{}
}

// pause blocks until GoOn is signalled if the current phase is at. Only tests use it.
func (d Daemon) pause(ctx context.Context, now, at gatewayapi.Phase) {
	if now != at {
		return
	}
	select {
	case <-d.GoOn:
	case <-ctx.Done():
	}
}
