package instances

import (
	"context"
	"time"

	"bumpless/ha/agent"
)

const (
	// cardWait is the delay between first seeing a guest run and hot-plugging its network cards, so that the
	// hot-plug does not add to the blackout of the move.
	cardWait  = time.Second
	cardAgain = 30 * time.Second // delay before a failed hot-plug is retried
	cardTime  = 20 * time.Second // timeout of a hot-plug in QEMU
)

// copyID identifies one instance of a guest.
type copyID struct {
	guest string
	epoch uint64
}

// PlugInRegularly hot-plugs this host's pass-through network cards into guests that have moved here, until ctx ends.
func (h *Host) PlugInRegularly(ctx context.Context) {
	ticker := time.NewTicker(cardWait / 2)
	defer ticker.Stop()
	due := map[copyID]time.Time{}
	for {
		due = h.plugIn(ctx, h.Loop.View().Instances, due, time.Now())
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// plugIn hot-plugs the cards of the instances that are due. It returns the next due time of each running instance.
func (h *Host) plugIn(ctx context.Context, copies []agent.Observed, due map[copyID]time.Time, now time.Time) map[copyID]time.Time {
	next := map[copyID]time.Time{}
	for _, c := range copies {
		if c.Status != agent.Running {
			continue
		}
		id := copyID{c.Guest, c.Epoch}
		at, seen := due[id]
		switch {
		case !seen:
			at = now.Add(cardWait)
		case !now.Before(at) && !h.plugInCards(ctx, id):
			at = now.Add(cardAgain)
		}
		next[id] = at
	}
	return next
}

// plugInCards hot-plugs the network cards of one instance and reports whether it succeeded.
func (h *Host) plugInCards(ctx context.Context, c copyID) bool {
	ctx, cancel := context.WithTimeout(ctx, cardTime)
	defer cancel()
	err := h.Hypervisor.PlugIn(ctx, c.guest, c.epoch)
	if err != nil {
		h.Log.Warn("cannot hot-plug the guest's network card; the guest keeps using its standby port", "guest", c.guest, "epoch", c.epoch, "error", err)
	}
	return err == nil
}
