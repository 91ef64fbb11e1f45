package instances

import (
	"context"
	"time"

	"bumpless/ha/agent"
)

const (
	// cardWait after a guest is first seen to run: what it costs to plug in its card is not to count as
	// the move's.
	cardWait  = time.Second
	cardAgain = 30 * time.Second // after a card could not be plugged in
	cardTime  = 20 * time.Second // that QEMU may take for it
)

// copyID tells copies apart.
type copyID struct {
	guest string
	epoch uint64
}

// PlugInRegularly gives guests that moves have brought this host's network cards, until the daemon ends.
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

// plugIn the cards of those copies that are due, and say when each that runs is next.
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

// plugInCards of one copy; false if it is to be tried again.
func (h *Host) plugInCards(ctx context.Context, c copyID) bool {
	ctx, cancel := context.WithTimeout(ctx, cardTime)
	defer cancel()
	err := h.Hypervisor.PlugIn(ctx, c.guest, c.epoch)
	if err != nil {
		h.Log.Warn("the guest goes on by the port that stands in for its network card", "guest", c.guest, "epoch", c.epoch, "error", err)
	}
	return err == nil
}
