package moves

import (
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// dropInterval bounds the age of the frames that a moved guest can find queued if the last drop comes too late.
const dropInterval = 50 * time.Millisecond

// dropStaleFrames keeps the ports of a move's destination instance empty until ctx ends, and empties them once more
// then. The ports receive the bus's multicast frames from the start of the move, and the source instance handles the
// same frames. A protection that got them again after the switchover would trip on a fault that is long over.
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
