package moves

import (
	"cmp"
	"context"
	"os"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/supervise"
)

const (
	source      = "source"
	destination = "destination"
	abortGrace  = time.Second
	// abortTimeout is how long to wait for a migrator that a previous daemon started to exit.
	abortTimeout = 10 * time.Second
)

// PrepareIncoming starts the destination instance of a move and its migrator. It refuses an incompatible guest
// before any memory is sent.
func (h *Host) PrepareIncoming(ctx context.Context, a agent.PrepareIncoming) {
	m := a.Move
	var cfg migratorapi.DestinationConfig
	here, err := h.Instances.StartIncoming(ctx, m, a.NotAfter)
	if err == nil {
		cfg = h.destinationConfig(m, here)
		cfg.Standby = m.Standby
		err = h.runMigrator(ctx, m, destination, cfg)
	}
	switch {
	case err != nil && m.Standby:
		h.standbyFailed(ctx, m, err)
	case err != nil:
		h.Log.Error("cannot prepare to receive the guest; it stays on its source host", "move", m.ID, "error", err)
		h.Loop.Post(ctx, agent.MoveResult{Move: m.ID, Outcome: plan.Refused, Why: api.ErrorText(err)})
	case m.Standby:
		h.keepSeed(m, m.Epoch)
		h.watchStandby(ctx, m, h.destinationCheck(m, cfg.ResumeLatencyMs))
	}
}

// RunMove runs the migrator on the source of a move.
func (h *Host) RunMove(ctx context.Context, a agent.RunMove) {
	if a.TakesOver {
		h.moveFromStandby(ctx, a)
		return
	}
	defer h.begin(a.Move.ID)()
	bounded, cancel := context.WithTimeout(ctx, h.PrepareLimit())
	defer cancel()
	here, err := h.Instances.Hypervisor.Probe(bounded)
	if err != nil { // the guest must be able to leave anyway; it then moves without a cache
		h.Log.Warn("cannot read this host's capabilities before a move", "move", a.Move.ID, "error", err)
	}
	if err := h.MayStop(ctx, a.Move); err != nil { // check early, to avoid sending the memory for nothing
		h.Log.Warn("the move is not started; the guest keeps running here", "move", a.Move.ID, "error", err)
		h.expected.ended(a.Move.ID)
		h.Loop.Post(ctx, agent.MoveResult{Move: a.Move.ID, Outcome: blockedOutcome(a.Move), Why: api.ErrorText(err)})
		return
	}
	err = h.Instances.Hypervisor.MarkRan(a.Move.Guest, a.Epoch)
	if err == nil {
		err = h.runMigrator(ctx, a.Move, source, h.sourceConfig(a, here))
	}
	if err != nil {
		h.expected.ended(a.Move.ID)
		h.Log.Error("cannot start the move; the guest keeps running here", "move", a.Move.ID, "error", err)
		h.Loop.Post(ctx, agent.MoveResult{Move: a.Move.ID, Outcome: plan.Failed, Why: api.ErrorText(err)})
	}
}

// begin records that the source's migrator of a move or a standby is being started, until done is called.
func (h *Host) begin(id string) (done func()) {
	started := make(chan struct{})
	h.beginning.Store(id, started)
	return func() {
		h.beginning.Delete(id)
		close(started)
	}
}

// runMigrator starts the migrator of a move or a standby, and supervises it until it exits. ctx must last as
// long as the process.
func (h *Host) runMigrator(ctx context.Context, m replicated.Move, role string, cfg any) error {
	if err := h.moveDir(m.ID).create(); err != nil {
		return err
	}
	var seed *os.File
	if c, receives := cfg.(migratorapi.DestinationConfig); receives && c.Standby {
		if seed = h.Instances.Seeds.Take(m.Guest); seed != nil {
			defer seed.Close()
			h.Log.Info("the standby starts from the memory of the guest's last instance here", "standby", m.ID)
			c.SeedFD = supervise.SeedFD
			cfg = c
		}
	}
	g, err := h.migratorOf(m, role, seed)
	if err != nil {
		return err
	}
	if role == destination {
		g.arrival = supervise.NewCompletion()
	}
	if !isStandby(cfg) {
		g.supervise(func() *supervision { return h.newSupervision(ctx, m, role) })
	}
	err = g.Begin(cfg, func(e migratorapi.Event) {
		if role == destination {
			g.arrival.Observe(e)
		}
		if f := g.supervision(); f != nil {
			h.observe(g, f, e)
			h.onMigratorEvent(ctx, f.move, role, e)
		} else {
			h.onStandbyEvent(ctx, g, m, role, e)
		}
	})
	if err != nil {
		g.endSupervision()
		return err
	}
	h.migrators.add(m.ID, g)
	h.tasks.Go(func(ctx context.Context) { h.followMigrator(ctx, g, m, role) })
	return nil
}

func (h *Host) underXen(m replicated.Move) bool {
	domain, _ := h.Instances.Hypervisor.Domain(m.Guest, m.Epoch)
	return domain != ""
}

// migratorOf returns an idle migrator for the move. If ExpectMove has started a process early, it is used.
func (h *Host) migratorOf(m replicated.Move, role string, seed *os.File) (*migratorProcess, error) {
	if role == source {
		if g := h.expected.begin(m.ID); g != nil && g.Alive() {
			return g, nil
		}
	}
	return spawnMigrator(h.Binary, role, string(h.moveDir(m.ID)), seed)
}

// onCommitTimeout is called when the source's migrator has handed the guest over (COMMIT message) and has
// waited too long for the destination's confirmation (RUNNING message). It resends COMMIT through the daemons. If that
// fails too, it kills the process, so that the leader can resolve the move.
func (h *Host) onCommitTimeout(m replicated.Move, again *supervise.CommitRetry) {
	runs, g := again.Answered(), h.migrators.get(m.ID)
	switch {
	case g == nil:
	case runs:
		g.Send("runs") // if the migrator has died, followMigrator reports that
	default:
		g.Kill()
	}
}

// killHungMigrator kills the source's migrator if it has kept the guest stopped for the entire blackout budget,
// or does not exit although the guest runs on the destination. followMigrator then reports the exit to the agent.
func (h *Host) killHungMigrator(m replicated.Move) {
	if g := h.migrators.get(m.ID); g != nil {
		g.Kill() // kill before logging, so that a blocked logger cannot keep the guest stopped
		h.Log.Warn("the migration process did not answer in time and was killed", "move", m.ID, "budget_ms", m.BudgetMs)
	}
}

// followMigrator waits for the migrator of m to exit and reports the outcome to the agent.
func (h *Host) followMigrator(ctx context.Context, g *migratorProcess, m replicated.Move, role string) {
	select {
	case <-g.Done:
	case <-ctx.Done():
		return // the daemon is shutting down, and the migrator keeps running
	}
	if f := g.endSupervision(); f != nil {
		h.moveEnded(ctx, g, f)
	} else {
		h.standbyEnded(ctx, g, m, role)
	}
	h.removeOldMoves(time.Now())
}

func (h *Host) moveEnded(ctx context.Context, g *migratorProcess, f *supervision) {
	r := agent.MoveResult{
		Move:    f.move.ID,
		Outcome: plan.Failed,
		Why:     "the migration process exited without reporting a result",
	}
	if g.Result != nil {
		r.Outcome, r.Why = outcomes[g.Result.Outcome], api.PlainText(g.Result.Reason)
	}
	if r.Outcome == "" {
		r.Outcome = plan.Failed
	}
	if r.Outcome == plan.Refused && g.blocked.Load() {
		r.Outcome = blockedOutcome(f.move)
	}
	if f.role == source {
		h.sourceEnded(f, &r)
	} else {
		h.destinationEnded(ctx, g.arrival, f.move, &r)
	}
	h.migrators.remove(f.move.ID)
	h.expected.ended(f.move.ID)
	stays := f.role == source && !r.Committed && r.Outcome != plan.Moved
	// List the instances again, because the agent needs their state from after the migrator exited. Skip this
	// if the guest stays on this host: it may still be stopped and waiting to be resumed, and the listing takes seconds
	// if any QEMU is unresponsive.
	if !stays {
		h.Instances.Observe(ctx)
	}
	h.Loop.Post(ctx, r)
	h.Log.Info("migrator ended", "move", f.move.ID, "side", f.role, "outcome", r.Outcome, "committed", r.Committed,
		"reason", r.Why)
	if g.Garbled != nil {
		h.Log.Warn("cannot parse the output of the migration process", "move", f.move.ID, "error", g.Garbled)
	}
	h.Instances.Observe(ctx)
	if f.role == source && g.Result != nil && g.Result.LinkBroke {
		h.tryAgain(ctx, f.move, *g.Result)
	}
}

func (h *Host) sourceEnded(f *supervision, r *agent.MoveResult) {
	r.Committed = r.Outcome != plan.Moved && h.moveDir(f.move.ID).committed(migratorapi.CommittedMarker)
	if r.Committed && f.again.Soon() {
		r.Outcome, r.Committed, r.Why = plan.Moved, false, "the destination's daemon confirms that the guest "+
			"runs there: "+r.Why
	}
}

func (h *Host) destinationEnded(ctx context.Context, a *supervise.Completion, m replicated.Move, r *agent.MoveResult) {
	runs, reason := a.End(ctx, r.Outcome == plan.Moved, func() error { return h.runIncoming(ctx, m) })
	if !runs {
		r.Why += "; " + reason
		return
	}
	if r.Outcome != plan.Moved {
		r.Outcome, r.Why = plan.Moved, "the destination's daemon resumed the guest: "+r.Why
	}
	// The next observation marks a live instance anyway.
	if err := h.Instances.Hypervisor.MarkRan(m.Guest, m.Epoch); err != nil {
		h.Log.Warn("cannot mark the moved instance as running; it still counts as incoming", "move", m.ID, "error", err)
	}
}

var outcomes = map[migratorapi.Outcome]plan.Outcome{
	migratorapi.Moved:      plan.Moved,
	migratorapi.RolledBack: plan.RolledBack,
	migratorapi.Refused:    plan.Refused,
	migratorapi.Failed:     plan.Failed,
	migratorapi.InDoubt:    plan.Failed,
}

// AbortMove stops this host's migrator for the move. Only then does it check the marker file that shows
// whether the guest was handed over, because a running process could still hand it over.
func (h *Host) AbortMove(ctx context.Context, a agent.AbortMove) {
	if _, beginning := h.beginning.Load(a.Move); beginning {
		return // the migrator is about to start; the agent repeats the abort
	}
	bounded, cancel := context.WithTimeout(ctx, abortTimeout)
	defer cancel()
	h.Log.Info("aborting the move", "move", a.Move, "reason", a.Why)
	if g := h.migrators.get(a.Move); g != nil {
		if g.arrival != nil && h.inDoubt(a.Move) {
			// The cluster state shows that the source has given up the guest, so there is no need to wait for the
			// migrator.
			g.arrival.Commit()
			g.Kill()
		}
		grace := cmp.Or(h.grace, abortGrace)
		if m, known := h.Loop.State().FindMove(a.Move); known && h.underXen(m) {
			grace = abortTimeout / 2 // gives Xen's xl time to resume the guest
		}
		g.Abort(bounded, grace, a.Why) // followMigrator reports the outcome
		return
	}
	dir := h.moveDir(a.Move)
	for _, role := range []string{source, destination} {
		if err := dir.endStray(bounded, role); err != nil {
			h.Log.Error("cannot stop a migration process left by the previous daemon", "move", a.Move, "error", err)
			return // the agent retries
		}
	}
	r := agent.MoveResult{
		Move:      a.Move,
		Outcome:   plan.Failed,
		Committed: dir.committed(migratorapi.CommittedMarker),
		Why:       a.Why,
	}
	if r.Committed {
		h.Instances.Observe(ctx)
	}
	h.Loop.Post(ctx, r)
	h.Instances.Observe(ctx)
}

func (h *Host) inDoubt(move string) bool {
	m, ok := h.Loop.State().FindMove(move)
	return ok && m.Phase == replicated.InDoubt
}
