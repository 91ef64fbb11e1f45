package moves

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// Buffer sizes of the ProgressHub. A slow watcher loses lines instead of slowing a move down. A late watcher still
// sees the most recent moves from their start.
const (
	watcherBacklog = 256
	keptMoves      = 8
	keptLines      = 256
)

// ProgressHub distributes the progress lines of the migrators to all clients that watch them.
type ProgressHub struct {
	mu       sync.Mutex
	watchers map[chan api.Progress]bool
	order    []string // IDs of the kept moves, oldest first
	kept     map[string][]api.Progress
}

// watch returns the move's past progress lines, a channel with the future lines of all moves, and a stop function.
func (h *ProgressHub) watch(move string) (past []api.Progress, more <-chan api.Progress, stop func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watchers == nil {
		h.watchers = map[chan api.Progress]bool{}
	}
	ch := make(chan api.Progress, watcherBacklog)
	h.watchers[ch] = true
	return append(past, h.kept[move]...), ch, func() {
		h.mu.Lock()
		delete(h.watchers, ch)
		h.mu.Unlock()
	}
}

// Publish stores a progress line and sends it to all watchers without blocking.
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
	if lines := h.kept[p.Move]; p.Percent != nil && len(lines) > 0 && lines[len(lines)-1].Phase == p.Phase {
		lines[len(lines)-1] = p // a copy may take hours
	} else if len(lines) < keptLines || p.Result != nil {
		h.kept[p.Move] = append(h.kept[p.Move], p)
	}
}

// LocalProgress handles api.PeerProgress. It streams the progress of this host's migrator until the move ends.
func (h *Host) LocalProgress(ctx context.Context, r api.OperationRequest, onLine func(api.Progress)) error {
	past, more, stop := h.Progress.watch(r.ID)
	defer stop()
	for {
		for _, p := range past {
			p.Final = p.Result != nil
			if onLine(p); p.Final {
				return nil
			}
		}
		select {
		case p := <-more:
			past = nil
			if p.Move == r.ID {
				past = []api.Progress{p}
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// onMigratorEvent handles one event from a migrator.
func (h *Host) onMigratorEvent(ctx context.Context, m replicated.Move, role string, e migratorapi.Event) {
	switch {
	case e.Phase == migratorapi.AskingDisks || e.Standby != nil:
		return
	case role == destination:
		if len(e.Addresses) > 0 {
			h.Loop.Post(ctx, agent.IncomingReady{Move: m.ID, Addresses: e.Addresses})
		}
		if e.Result != nil && e.Phase == migratorapi.Connecting {
			h.Log.Warn("a connection of a move was refused", "move", m.ID, "reason", e.Result.Reason)
		}
		return
	case e.Phase == migratorapi.AskingStop:
		h.tasks.Go(func(ctx context.Context) { h.askBeforeStop(ctx, m) })
	case e.Unreachable != "":
		h.Log.Warn("a LAN does not reach the destination: the move goes over the other one", "move", m.ID, "to", m.To,
			"reason", e.Unreachable)
		return
	case e.FlashError != "":
		h.Log.Warn("cannot open the guest's UEFI variables: the move loses the changes that the guest makes to them "+
			"from now on", "move", m.ID, "guest", m.Guest, "error", e.FlashError)
		return
	}
	p := api.Progress{
		AtMs:  time.Now().UnixMilli(),
		Move:  m.ID,
		Guest: m.Guest,
		From:  m.From,
		To:    m.To,
		Phase: string(e.Phase),
	}
	if e.Pass != nil {
		p.Pass = &api.Pass{
			Number:        e.Pass.Number,
			Pages:         e.Pass.Pages,
			HeldBytes:     e.Pass.HeldBytes,
			QueuedBytes:   e.Pass.QueuedBytes,
			LinkBytes:     e.Pass.LinkBytes,
			LinkBytesPerS: e.Pass.LinkBytesPerS,
			EstimateMs:    e.Pass.EstimateMs,
		}
	}
	if e.Result != nil {
		p.Phase, p.Outcome, p.Reason = "ended", string(e.Result.Outcome), e.Result.Reason
		p.Result, _ = json.Marshal(e.Result) // cannot fail for plain numbers and strings
	}
	h.Progress.Publish(p)
}

// listenFor starts listening for the first frame of an incoming guest. On error it logs a warning and returns nil.
func (h *Host) listenFor(m replicated.Move) *stationbus.FrameListener {
	onLine := func(first api.FirstFrame) {
		if !first.Received && !first.IdleBefore {
			h.Latch(api.NewAlarm(api.AlarmMoveNotOnBus, api.Subject{Guest: m.Guest}, fmt.Sprintf(
				"guest %s sent no frame from host %s within %d ms after move %s", m.Guest, m.To, first.AfterMs, m.ID)))
		}
		h.Progress.Publish(api.Progress{
			AtMs:       time.Now().UnixMilli(),
			Move:       m.ID,
			Guest:      m.Guest,
			From:       m.From,
			To:         m.To,
			Phase:      "first-frame",
			FirstFrame: &first,
		})
	}
	l, err := stationbus.ListenFor(h.tasks.Go, h.Config.Host(h.Self).BusBridge, h.Instances.BusAddresses(m.Guest),
		onLine, func(ms int) { h.recordResumeLatency(m, ms) })
	if err != nil {
		h.Log.Warn("the resume latency of a move will not be measured", "move", m.ID, "error", err)
		return nil
	}
	return l
}

// recordResumeLatency records the resume latency of a move: the time in ms from the guest's resume to its first frame.
func (h *Host) recordResumeLatency(m replicated.Move, ms int) {
	h.Log.Info("the guest has sent its first frame after the move", "move", m.ID, "guest", m.Guest, "resume_latency_ms",
		ms)
	known := func(guest string) bool { _, ok := h.Instances.Hypervisor.Spec(guest); return ok }
	if err := h.ResumeLatencies.Add(m.Guest, ms, known); err != nil {
		h.Log.Warn("cannot save the resume latency; the next move may reserve too little of its budget", "error", err)
	}
}
