package moves

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/qemu"
)

// COMMIT, twice. A source that has committed never runs again by itself: it waits
// for the word that its destination runs, or for the proof that the destination
// never will (replicated.InDoubt). So COMMIT may be said again, as often as one likes and
// by whoever knows of it, and it takes any way:
//
//	source's daemon       no RUNNING within the margin (supervise.StopTimer), or its gateway
//	                      ended behind the marker: it says so to the destination's
//	log                   the move is in doubt: only its source can say that
//	destination's daemon  kills its gateway, waits until it is gone, continues the
//	                      copy in its place, and reports "moved"
//
// What is at stake is a copy that the agent kills as useless because it was seen not to
// run, while this continues it: the source would resume from before what the copy
// did. Core does that only when it has been told that the gateway has ended, and
// it is told when this is decided.
const (
	againWait   = time.Second     // for the destination's daemon
	runWait     = time.Second     // for the copy to run
	commitGrace = 2 * time.Second // for the whole answer
)

// commitAgain asks the destination's daemon. The marker is what makes it lawful,
// and it must have been seen: that it cannot be looked for is no proof here.
func (h *Host) commitAgain(ctx context.Context, m replicated.Move) bool {
	if _, err := os.Lstat(filepath.Join(string(h.moveDir(m.ID)), gatewayapi.CommittedMarker)); err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, againWait)
	defer cancel()
	answer, err := api.PeerCommit.Call(ctx, h.Peer(m.To), api.CommitRequest{Move: m.ID})
	if err != nil {
		answer.Reason = err.Error()
	}
	h.Log.Warn("COMMIT was not answered, and sent again through the daemons", "move", m.ID, "running", answer.Running, "reason", answer.Reason)
	return answer.Running
}

// Commit handles api.PeerCommit: the move's source has committed, and hears
// nothing of the gateways.
func (h *Host) Commit(ctx context.Context, host string, r api.CommitRequest) (api.CommitAnswer, error) {
	m, ok := h.Loop.State().FindMove(r.Move)
	if !ok || m.From != host || m.To != h.Self {
		return api.CommitAnswer{}, &api.Refusal{Code: "permission-denied", Text: fmt.Sprintf("host %s is not the source of a move %q to host %s", host, r.Move, h.Self)}
	}
	if h.underXen(m) { // its xl may just be running the guest, and destroys it if the gateway is replaced
		return api.CommitAnswer{Running: h.ran(m), Reason: "nobody but its gateway can tell xl to run the guest: the log decides"}, nil
	}
	g := h.gateways.get(r.Move)
	if g == nil || g.arrival == nil || !g.arrival.Commit() {
		return api.CommitAnswer{Running: h.ran(m), Reason: "the move has no gateway here any more: the log decides"}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitGrace)
	defer cancel()
	runs, why := g.arrival.Settle(ctx, g.Kill)
	return api.CommitAnswer{Running: runs, Reason: why}, nil
}

// ran: the log says so, or it was seen.
func (h *Host) ran(m replicated.Move) bool {
	if m.Phase == replicated.Finished {
		return m.Outcome == replicated.Moved
	}
	return slices.ContainsFunc(h.Loop.View().Instances, func(c agent.Observed) bool {
		return c.Guest == m.Guest && c.Epoch == m.Epoch && c.Status == agent.Running
	})
}

// runIncoming continues the copy in its gateway's place. The host's right to run
// guests counts as of now: this process may not have been run for long.
func (h *Host) runIncoming(ctx context.Context, m replicated.Move) error {
	if h.Loop.View().LeaseLeft <= 0 {
		return fmt.Errorf("host %s holds no lease", h.Self)
	}
	if h.underXen(m) {
		return errors.New("xl has destroyed the copy with its gateway")
	}
	ctx, cancel := context.WithTimeout(ctx, runWait)
	defer cancel()
	return qemu.RunLoaded(ctx, h.Copies.Hypervisor.MoveSocket(m.Guest, m.Epoch))
}
