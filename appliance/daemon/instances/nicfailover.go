package instances

import (
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

const (
	// cardDelay is the delay between first seeing a guest run and hot-plugging its network cards, so that the
	// hot-plug does not add to the blackout of the move.
	cardDelay      = time.Second
	cardRetryDelay = 30 * time.Second // delay before a failed hot-plug is retried
	cardTimeout    = 20 * time.Second // timeout of a hot-plug in QEMU
)

// instanceID identifies one instance of a guest.
type instanceID struct {
	guest string
	epoch uint64
}

// PlugInRegularly hot-plugs this host's pass-through network cards into guests that have moved here, until ctx ends.
func (h *Host) PlugInRegularly(ctx context.Context) {
	due := map[instanceID]time.Time{}
	for more := true; more; more = clock.Tick(ctx, cardDelay/2) {
		due = h.plugIn(ctx, h.Loop.View().Instances, due, time.Now())
	}
}

// plugIn hot-plugs the cards of the instances that are due. It returns the next due time of each running instance.
func (h *Host) plugIn(
	ctx context.Context, found []agent.Observed, due map[instanceID]time.Time, now time.Time,
) map[instanceID]time.Time {
	next := map[instanceID]time.Time{}
	for _, c := range found {
		if c.Status != agent.Running {
			continue
		}
		id := instanceID{c.Guest, c.Epoch}
		at, seen := due[id]
		switch {
		case !seen:
			at = now.Add(cardDelay)
		case !now.Before(at) && !h.plugInCards(ctx, id):
			at = now.Add(cardRetryDelay)
		}
		next[id] = at
	}
	return next
}

// plugInCards hot-plugs the network cards of one instance and reports whether it succeeded.
func (h *Host) plugInCards(ctx context.Context, c instanceID) bool {
	ctx, cancel := context.WithTimeout(ctx, cardTimeout)
	defer cancel()
	err := h.Hypervisor.PlugIn(ctx, c.guest, c.epoch)
	if err != nil {
		h.Log.Warn("cannot hot-plug the guest's network card; the guest keeps using its standby port", "guest", c.guest,
			"epoch", c.epoch, "error", err)
	}
	return err == nil
}
