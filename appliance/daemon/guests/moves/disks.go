package moves

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Replicas is the part of disk replication that a move uses. Replication follows the cluster state: while a guest is
// being moved, it mirrors all of the guest's local disks to the destination.
type Replicas interface {
	// Progress returns the state of the replica of a guest that runs on this host.
	Progress(guest string) api.ReplicaProgress
	// Settle waits until the host to has acknowledged all writes that the guest has issued so far. The mirror then
	// leaves QEMU alone until ctx ends.
	Settle(ctx context.Context, guest, to string) error
	// Confirm returns an error unless the replica on the host to has every write that the guest has completed.
	Confirm(guest, to string) error
	// Hurry gives up the guest's replica if a write waits for longer than limit, until end is called.
	Hurry(guest string, limit time.Duration) (end func())
	// TakeOver gives the replica on this host to the destination instance of m, which is paused. That instance's
	// writes then wait until the move has ended and the source has them too.
	TakeOver(ctx context.Context, m replicated.Move) error
}

const (
	// copyPoll is the interval at which a move reports the progress of its disks.
	copyPoll = 250 * time.Millisecond
	// A move ends if its disks make no progress for stallTimeout, or for errorTimeout while the copy reports an error.
	stallTimeout = 2 * time.Minute
	errorTimeout = 5 * time.Second
)

// copyWatch decides whether the copy of a move's disks has stalled.
type copyWatch struct {
	done     map[api.ReplicaActivity]int64 // the most bytes that the copy has reported for each activity
	advanced time.Time                     // when done last rose
	failing  time.Time                     // since when the copy reports an error; zero if it reports none
}

// check returns an error if the move should end.
func (w *copyWatch) check(now time.Time, p api.ReplicaProgress) error {
	if w.done == nil {
		w.done, w.advanced = map[api.ReplicaActivity]int64{}, now
	}
	if p.DoneBytes > w.done[p.Activity] {
		w.done[p.Activity], w.advanced = p.DoneBytes, now
	}
	if p.Error == "" || p.Activity != "" { // the error belongs to an earlier attempt
		w.failing = time.Time{}
	} else if w.failing.IsZero() {
		w.failing = now
	}
	switch {
	case !w.failing.IsZero() && now.Sub(w.failing) > errorTimeout:
		return errors.New(p.Error)
	case now.Sub(w.advanced) > stallTimeout:
		return fmt.Errorf("the copy has made no progress for %v", stallTimeout)
	}
	return nil
}

// awaitDisks reports the progress of the replica on a move's destination until it is in sync or the move has ended. It
// ends a move whose copy has stalled.
func (h *Host) awaitDisks(ctx context.Context, m replicated.Move) {
	if _, watched := h.copying.LoadOrStore(m.ID, true); watched {
		return
	}
	defer h.copying.Delete(m.ID)
	var watch copyWatch
	for wait, more := h.Loop.NewWait(), true; more; more = wait(ctx, copyPoll) {
		s := h.Loop.State()
		if now := s.Moves[m.Guest]; now.ID != m.ID || now.Phase != replicated.Preparing || s.DisksReady(m) {
			return
		}
		p := h.Replicas.Progress(m.Guest)
		if err := watch.check(time.Now(), p); err != nil {
			h.Log.Warn("cannot copy the disks for a move; the guest keeps running here", "move", m.ID, "error", err)
			h.Loop.Post(ctx, agent.MoveResult{Move: m.ID, Outcome: blockedOutcome(m),
				Why: fmt.Sprintf("cannot copy the local disks to host %s: %v", m.To, err)})
			return
		}
		if p.Activity == api.ReplicaComparing {
			h.publishCopy(m, api.PhaseDisks, int(100*p.DoneBytes/max(1, p.TotalBytes)))
		}
	}
}

func (h *Host) publishCopy(m replicated.Move, phase string, percent int) {
	h.Progress.Publish(api.Progress{
		AtMs:    time.Now().UnixMilli(),
		Move:    m.ID,
		Guest:   m.Guest,
		From:    m.From,
		To:      m.To,
		Phase:   phase,
		Percent: &percent,
	})
}

// handover answers the questions of one migrator about the guest's local disks.
type handover struct {
	replicas Replicas
	move     replicated.Move
	role     string
	// limit is how long a write may wait for the replica while the guest is being stopped. QEMU cannot resume the guest
	// before its writes have ended, so the rest of the budget is for recording that the replica is lost.
	limit time.Duration

	stopping atomic.Bool // the source's migrator has begun to stop the guest
	mu       sync.Mutex
	endHurry func() // not nil while limit applies
}

func (h *Host) newHandover(m replicated.Move, role string) *handover {
	limit := config.Ms(m.BudgetMs-h.Config.Current().Move.MarginMs) * 3 / 4
	return &handover{replicas: h.Replicas, move: m, role: role, limit: limit}
}

// answer does this host's part after the event migratorapi.AskingDisks. The source is asked just before it stops the
// guest, and again afterwards. ctx must end with the migrator.
func (d *handover) answer(ctx context.Context) error {
	if d.role == destination {
		return d.replicas.TakeOver(ctx, d.move)
	}
	var err error
	if d.stopping.Load() {
		err = d.replicas.Confirm(d.move.Guest, d.move.To)
	} else {
		err = d.replicas.Settle(ctx, d.move.Guest, d.move.To)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.endHurry != nil {
		d.endHurry()
		d.endHurry = nil
	}
	if err == nil && !d.stopping.Load() {
		d.endHurry = sync.OnceFunc(d.replicas.Hurry(d.move.Guest, d.limit))
		context.AfterFunc(ctx, d.endHurry)
	}
	return err
}
