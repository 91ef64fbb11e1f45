package moves

import (
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// dropInterval is how often the frames queued for a move's destination instance are discarded. It limits the age of the
// frames that the guest receives if it resumes before the final discard.
const dropInterval = 50 * time.Millisecond

// dropStaleFrames repeatedly discards the frames queued for a move's destination instance, and a last time when ctx
// ends. That instance receives the station bus's multicast frames from the start of the move, while the source instance
// still processes them. If the guest processed them again after the move, its protection would trip on a fault that is
// long over.
func (h *Host) dropStaleFrames(ctx context.Context, m replicated.Move) {
	for last := false; !last; {
		last = !clock.Pause(ctx, dropInterval)
		if err := h.Instances.DropQueuedFrames(m.Guest, m.Epoch); err != nil {
			if !last { // at the end of a failed move, the instance may be gone
				h.Log.Warn("cannot drop queued frames; the guest may receive stale frames after its move", "move", m.ID,
					"error", err)
			}
			return
		}
	}
}
