package moves

import (
	"context"
	"fmt"
	"sync"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// expected holds the migrators that were started early on this source host, while their move's destination is
// still being prepared. They use that time to learn which pages the guest writes (migratorapi.Prestart). Once a move
// has begun, a late ExpectMove action for it is ignored.
type expected struct {
	mu    sync.Mutex
	live  map[string]*migratorProcess // by move
	begun map[string]bool             // moves that have begun and whose migrator has not exited
}

// start starts the move's migrator early. It returns nil if the move has begun or already has a process.
func (e *expected) start(move string, start func() (*migratorProcess, error)) (*migratorProcess, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.begun[move] || e.live[move] != nil {
		return nil, nil
	}
	g, err := start()
	if err != nil {
		return nil, err
	}
	if e.live == nil {
		e.live = map[string]*migratorProcess{}
	}
	e.live[move] = g
	return g, nil
}

// begin marks the move as begun, and returns the migrator that was started early for it, or nil.
func (e *expected) begin(move string) *migratorProcess {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.begun == nil {
		e.begun = map[string]bool{}
	}
	e.begun[move] = true
	g := e.live[move]
	delete(e.live, move)
	return g
}

// drop forgets the migrator g, which was started early. It reports whether g was still waiting for its move.
func (e *expected) drop(move string, g *migratorProcess) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	waits := e.live[move] == g
	if waits {
		delete(e.live, move)
	}
	return waits
}

// ended forgets a move whose migrator has exited.
func (e *expected) ended(move string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.begun, move)
}

// waits reports whether the migrator g, which was started early, is still waiting for its move to begin.
func (e *expected) waits(move string, g *migratorProcess) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.live[move] == g
}

// ExpectMove starts the source's migrator early, so that it can learn which pages the guest writes. It stops
// the process if the move is called off. A failure is harmless: the move then runs without that information. While
// the guest's local disks are being copied, ExpectMove only watches that copy.
func (h *Host) ExpectMove(ctx context.Context, a agent.ExpectMove) {
	if !h.Loop.State().DisksReady(a.Move) {
		h.awaitDisks(ctx, a.Move)
		return
	}
	move := a.Move.ID
	if domain, _ := h.Instances.Hypervisor.Domain(a.Move.Guest, a.Epoch); domain != "" {
		return // under Xen, the migrator cannot read the guest's memory
	}
	g, err := h.expected.start(move, func() (*migratorProcess, error) { return h.spawnExpected(a) })
	if err != nil {
		h.Log.Warn("cannot start the migration process early; the move continues without that", "move", move, "error",
			err)
	}
	if g == nil {
		return
	}
	// The agent gives up after PrepareLimit, whatever the cluster state shows.
	ctx, cancel := context.WithTimeout(ctx, h.PrepareLimit())
	defer cancel()
	go func() {
		defer cancel()
		h.Loop.Await(ctx, func(s replicated.State) bool {
			m, known := s.FindMove(move)
			return !h.expected.waits(move, g) || !known || m.Phase == replicated.Finished
		})
	}()
	select {
	case <-g.Done:
	case <-ctx.Done():
	}
	if h.expected.drop(move, g) { // otherwise the move has begun, and followMigrator owns g
		g.End()
	}
}

func (h *Host) spawnExpected(a agent.ExpectMove) (*migratorProcess, error) {
	pid, err := h.pidOf(a.Move.Guest, a.Epoch)
	if err != nil {
		return nil, err
	}
	dir := h.moveDir(a.Move.ID)
	if err := dir.create(); err != nil {
		return nil, err
	}
	g, err := spawnMigrator(h.Binary, source, string(dir), nil)
	if err != nil {
		return nil, err
	}
	return g, g.Prestart(migratorapi.Prestart{PID: pid})
}

// pidOf returns the process ID of the guest's local instance with the given epoch.
func (h *Host) pidOf(guest string, epoch uint64) (int, error) {
	found, err := h.Instances.Hypervisor.Find()
	if err != nil {
		return 0, err
	}
	for _, c := range found {
		if c.Guest == guest && c.Epoch == epoch {
			return c.PID, nil
		}
	}
	return 0, fmt.Errorf("guest %s has no instance with epoch %d on this host", guest, epoch)
}
