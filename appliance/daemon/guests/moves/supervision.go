package moves

import (
	"context"
	"time"

	"bumpless/appliance/stationbus"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/supervise"
	"bumpless/migrate/xen"
)

// supervision holds what the daemon needs to supervise a migrator during a move. The process of a standby has
// no supervision until a move takes it over.
type supervision struct {
	move     replicated.Move
	role     string
	guard    *supervise.StopTimer
	again    *supervise.CommitRetry    // used on the source
	listener *stationbus.FrameListener // used on the destination; may be nil
	disks    *handover

	alive      context.Context // ends when the migrator has exited
	exited     func()
	endWaiting func() // called when the destination instance no longer waits for the source to stop
}

// newSupervision begins the supervision of this host's part of move m. ctx must last as long as the move.
func (h *Host) newSupervision(ctx context.Context, m replicated.Move, role string) *supervision {
	f := &supervision{move: m, role: role, disks: h.newHandover(m, role)}
	f.again = supervise.NewCommitRetry(func() bool { return h.resendCommit(ctx, m) })
	onTimeout := func() { h.onCommitTimeout(m, f.again) }
	if h.underXen(m) {
		onTimeout = func() {} // under Xen, the message that hands the guest over cannot be resent; see Commit
	}
	f.guard = supervise.NewStopTimer(m.BudgetMs, h.Config.Current().Move.MarginMs, func() { h.killHungMigrator(m) },
		onTimeout)
	if h.underXen(m) {
		f.guard.LetRollBack(xen.EndTimeout + time.Second)
	}
	f.alive, f.exited = context.WithCancel(ctx)
	var waiting context.Context
	waiting, f.endWaiting = context.WithCancel(f.alive)
	if role == destination {
		f.listener = h.listenFor(m)
		h.tasks.Go(func(context.Context) { h.dropStaleFrames(waiting, m) })
	}
	return f
}

// observe passes an event of the migrator g to its supervision f.
func (h *Host) observe(g *migratorProcess, f *supervision, e migratorapi.Event) {
	switch e.Phase {
	case migratorapi.AskingDisks:
		h.tasks.Go(func(context.Context) { g.AnswerDisks(f.disks.answer(f.alive)) })
	case migratorapi.Stopped:
		f.disks.stopping.Store(true)
	case migratorapi.Draining:
		f.endWaiting()
	}
	if f.role == source {
		f.guard.Observe(e)
	} else {
		f.listener.OnEvent(e)
	}
}

// supervise gives the process the supervision that begin returns. It does not call begin if the process has a
// supervision already, or has exited.
func (g *migratorProcess) supervise(begin func() *supervision) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.supervised == nil && !g.ended {
		g.supervised = begin()
	}
}

// supervision returns the supervision of the process, or nil while the process keeps a standby.
func (g *migratorProcess) supervision() *supervision {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.supervised
}

// endSupervision ends the supervision of a process that has exited, and returns it. It returns nil for a standby that
// no move has taken over.
func (g *migratorProcess) endSupervision() *supervision {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended = true
	if f := g.supervised; f != nil {
		f.exited()
		f.guard.Ended()
		f.listener.Close()
	}
	return g.supervised
}
