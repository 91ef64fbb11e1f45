package moves

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
)

// Bounds of what is kept: a slow watcher misses lines rather than slow a move
// down, and one who comes late still sees the last moves from their start.
const (
	watcherBacklog = 256
	keptMoves      = 8
	keptLines      = 256
)

// ProgressHub hands each gateway's line to everybody who watches.
type ProgressHub struct {
	mu       sync.Mutex
	watchers map[chan api.Progress]bool
	order    []string // of moves, oldest first
	kept     map[string][]api.Progress
}

// watch returns what was said of the move so far, and what will be.
func (h *ProgressHub) watch(move string) (said []api.Progress, more <-chan api.Progress, stop func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watchers == nil {
		h.watchers = map[chan api.Progress]bool{}
	}
	ch := make(chan api.Progress, watcherBacklog)
	h.watchers[ch] = true
	return append(said, h.kept[move]...), ch, func() {
		h.mu.Lock()
		delete(h.watchers, ch)
		h.mu.Unlock()
	}
}

// Publish a line.
func (h *ProgressHub) Publish(p api.Progress) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.keep(p)
	for ch := range h.watchers {
		select {
		case ch <- p:
		default: // a slow watcher misses a line
		}
	}
}

func (h *ProgressHub) keep(p api.Progress) {
	if h.kept == nil {
		h.kept = map[string][]api.Progress{}
	}
	if _, known := h.kept[p.Move]; !known {
		h.order = append(h.order, p.Move)
		if len(h.order) > keptMoves {
			delete(h.kept, h.order[0])
			h.order = h.order[1:]
		}
	}
	if len(h.kept[p.Move]) < keptLines || p.Result != nil {
		h.kept[p.Move] = append(h.kept[p.Move], p)
	}
}

// LocalProgress handles api.PeerProgress: what this host's gateway says of a
// move, to its end.
func (h *Host) LocalProgress(ctx context.Context, r api.ProgressRequest, tell func(api.Progress)) error {
	said, more, stop := h.Progress.watch(r.Move)
	defer stop()
	for {
		for _, p := range said {
			p.Final = p.Result != nil
			if tell(p); p.Final {
				return nil
			}
		}
		select {
		case p := <-more:
			said = nil
			if p.Move == r.Move {
				said = []api.Progress{p}
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// gatewaySaid takes in one line of a gateway.
func (h *Host) gatewaySaid(ctx context.Context, m replicated.Move, role string, e gatewayapi.Event) {
	switch {
	case role == destination:
		if len(e.Addresses) > 0 {
			h.Loop.Post(ctx, agent.IncomingReady{Move: m.ID, Addresses: e.Addresses})
		}
		if e.Result != nil && e.Phase == gatewayapi.Connecting {
			h.Log.Warn("a connection of a move was refused", "move", m.ID, "reason", e.Result.Reason)
		}
		return
	case e.Phase == gatewayapi.AskingStop:
		h.tasks.Go(func(ctx context.Context) { h.askBeforeStop(ctx, m) })
	case e.Unreachable != "":
		h.Log.Warn("a LAN does not reach the destination: the move goes over the other one", "move", m.ID, "to", m.To, "reason", e.Unreachable)
		return
	}
	p := api.Progress{AtMs: time.Now().UnixMilli(), Move: m.ID, Guest: m.Guest, From: m.From, To: m.To, Phase: string(e.Phase)}
	if e.Pass != nil {
		p.Pass = &api.Pass{Number: e.Pass.Number, Pages: e.Pass.Pages, HeldBytes: e.Pass.HeldBytes, QueuedBytes: e.Pass.QueuedBytes,
			LinkBytes: e.Pass.LinkBytes, LinkBytesPerS: e.Pass.LinkBytesPerS, EstimateMs: e.Pass.EstimateMs}
	}
	if e.Result != nil {
		p.Phase, p.Outcome, p.Reason = "ended", string(e.Result.Outcome), e.Result.Reason
		p.Result, _ = json.Marshal(e.Result) // plain numbers and strings
	}
	h.Progress.Publish(p)
}

// listenFor a guest that is coming; nil: this host cannot, and says so.
func (h *Host) listenFor(m replicated.Move) *stationbus.FrameListener {
	tell := func(heard api.FirstFrame) {
		h.Progress.Publish(api.Progress{AtMs: time.Now().UnixMilli(), Move: m.ID, Guest: m.Guest, From: m.From, To: m.To, Phase: "first-frame", FirstFrame: &heard})
	}
	l, err := stationbus.ListenFor(h.tasks.Go, h.Config.Host(h.Self).BusBridge, h.Copies.BusMAC(m.Guest), tell, func(ms int) { h.heard(m, ms) })
	if err != nil {
		h.Log.Warn("the resume latency of a move will not be measured", "move", m.ID, "error", err)
		return nil
	}
	return l
}

// heard: the guest is, ms after it could run.
func (h *Host) heard(m replicated.Move, ms int) {
	h.Log.Info("the guest has sent its first frame after the move", "move", m.ID, "guest", m.Guest, "resume_latency_ms", ms)
	known := func(guest string) bool { _, ok := h.Copies.Hypervisor.Spec(guest); return ok }
	if err := h.ResumeLatencies.Add(m.Guest, ms, known); err != nil {
		h.Log.Warn("the next move may keep too little of the budget", "error", err)
	}
}
