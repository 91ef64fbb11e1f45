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
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qemu"
)

// Resending COMMIT. A source that has committed never resumes the guest by itself. It waits for confirmation that
// the destination runs the guest, or for proof that it never will (replicated.InDoubt). COMMIT is therefore
// idempotent, and any party that knows of it may resend it over any route:
//
//	source daemon       resends COMMIT to the destination daemon if RUNNING does not arrive within the margin
//	                    (supervise.StopTimer), or if its migrator exited after writing the commit marker
//	cluster state       shows the move as in doubt, which only the source can report
//	destination daemon  kills its migrator, waits for it to exit, resumes the instance itself, and reports "moved"
//
// The hazard is that the agent kills the destination instance because it saw it paused, while this code resumes it.
// The source would then resume from a state that predates what the destination did. The agent kills the instance
// only after the migrator's exit is reported, and that report is delayed until the outcome here is settled.
const (
	resendTimeout = time.Second     // timeout of the request to the destination daemon
	resumeTimeout = time.Second     // timeout for resuming the instance
	commitGrace   = 2 * time.Second // timeout for handling the entire request
)

// resendCommit sends the COMMIT message, which lets the destination run the guest, again through the destination's
// daemon. It reports whether the guest runs there. This is safe only if the marker file shows that the source has given
// up the guest, so nothing is sent if that file cannot be read.
func (h *Host) resendCommit(ctx context.Context, m replicated.Move) bool {
	if _, err := os.Lstat(filepath.Join(string(h.moveDir(m.ID)), migratorapi.CommittedMarker)); err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, resendTimeout)
	defer cancel()
	answer, err := api.PeerCommit.Call(ctx, h.Peer(m.To), api.CommitRequest{Move: m.ID})
	if err != nil {
		answer.Reason = err.Error()
	}
	h.Log.Warn("the destination did not confirm COMMIT in time, so it was sent again through the daemons", "move", m.ID,
		"running", answer.Running,
		"reason", answer.Reason)
	return answer.Running
}

// Commit handles api.PeerCommit on the destination of a move. The source sends it if it has given up the guest, but the
// migrators have not confirmed that the guest runs here.
func (h *Host) Commit(ctx context.Context, host string, r api.CommitRequest) (api.CommitAnswer, error) {
	m, ok := h.Loop.State().FindMove(r.Move)
	if !ok || m.From != host || m.To != h.Self {
		return api.CommitAnswer{}, api.Refusef("permission-denied",
			"host %s is not the source of a move %q to host %s", host, r.Move, h.Self)
	}
	if h.underXen(m) { // Xen's xl may be resuming the guest, and destroys it if the migrator is killed
		return api.CommitAnswer{
			Running: h.ran(m),
			Reason:  "under Xen only the migration process can resume the guest; the leader will resolve the move",
		}, nil
	}
	g := h.migrators.get(r.Move)
	if g == nil || g.arrival == nil || !g.arrival.Commit() {
		return api.CommitAnswer{
			Running: h.ran(m),
			Reason:  "the migration process on the destination has exited; the leader will resolve the move",
		}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitGrace)
	defer cancel()
	runs, reason := g.arrival.Settle(ctx, g.Kill)
	return api.CommitAnswer{Running: runs, Reason: reason}, nil
}

// ran reports whether the guest has run on this destination, according to the cluster state or a local observation.
func (h *Host) ran(m replicated.Move) bool {
	if m.Phase == replicated.Finished {
		return m.Outcome == plan.Moved
	}
	return slices.ContainsFunc(h.Loop.Summary().Instances, func(c agent.Observed) bool {
		return c.Guest == m.Guest && c.Epoch == m.Epoch && c.Status == agent.Running
	})
}

// runIncoming resumes the destination instance of a move, which the migrator normally does. It checks the
// lease again right before that, because this process may have been descheduled for a long time.
func (h *Host) runIncoming(ctx context.Context, m replicated.Move) error {
	if h.Loop.Summary().LeaseLeft <= 0 {
		return fmt.Errorf("host %s is not in contact with the leader", h.Self)
	}
	if h.underXen(m) {
		return errors.New("xl destroyed the instance when the migration process exited")
	}
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	return qemu.RunLoaded(ctx, h.Instances.Hypervisor.MoveSocket(m.Guest, m.Epoch))
}
