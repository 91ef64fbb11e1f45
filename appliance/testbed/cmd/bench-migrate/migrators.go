package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/pair"
	"bumpless/migrate/migratorapi"
)

// Settings for the moves that Bumpless performs. marginMs and connections have the product's default values.
// resumeLatencyMs is the time that an emulated guest needs to resume on the destination.
const (
	marginMs        = 30
	resumeLatencyMs = testbed.ResumeLatencyMs
	connections     = 2
	ourLimitS       = 60 // the same time limit as for QEMU's methods
)

// end is the migrator on the source or the destination of a move, with its measurements.
type end struct {
	*pair.Migrator
	firstPass time.Duration // time to go through the guest's memory once; read it only after Done is closed
}

// expectMove creates a directory for the move and starts the source migrator. Like the daemon, it does so before the
// destination instance starts.
func (g *rig) expectMove() (*end, string, error) {
	dir, err := os.MkdirTemp(g.Dir, "move")
	if err != nil {
		return nil, "", err
	}
	source, err := g.ExpectMove(g.At, dir)
	if err != nil {
		return nil, "", err
	}
	return &end{Migrator: source}, dir, nil
}

// onEvent handles an event from the source's migrator. It records how long the first pass over the guest's
// memory took.
func (e *end) onEvent(event migratorapi.Event) {
	if event.Pass != nil {
		e.firstPass = time.Duration(event.Pass.FirstPassMs * float64(time.Millisecond))
	}
}

// ramBytes returns an upper bound for the RAM size in the migration stream, including video memory, firmware and ROMs.
func (g *rig) ramBytes() uint64 { return uint64(g.load.memoryMiB()+64) << 20 }

// migrateOurs moves the guest with Bumpless's own migrators instead of QEMU's built-in migration.
// The source's process must already have been started.
func (g *rig) migrateOurs(
	ctx context.Context, policy string, budgetMs int, source *end, dir string, m *measurement,
) error {
	id := fmt.Sprintf("%s-%d", guestName, m.epoch)
	ram := g.ramBytes()
	there, err := g.StartMigrator(m.to, "destination", dir, migratorapi.DestinationConfig{
		Move:     id,
		Guest:    guestName,
		QMP:      g.Runners[m.to].MoveSocket(guestName, m.epoch),
		TLS:      g.TLS(m.to),
		Peer:     m.from,
		Listen:   []string{g.address(m.to) + ":0"},
		RAMBytes: ram,
		TimeoutS: ourLimitS * 2,
	}, func(migratorapi.Event) {})
	if err != nil {
		return err
	}
	destination := &end{Migrator: there}
	defer destination.End()
	addresses, err := destination.Addresses()
	if err != nil {
		return err
	}
	if err := m.begin(); err != nil {
		return err
	}
	if err := source.Begin(migratorapi.SourceConfig{
		Move:            id,
		Guest:           guestName,
		QMP:             g.Runners[m.from].MoveSocket(guestName, g.Epoch),
		RunDir:          dir,
		Policy:          policy,
		TLS:             g.TLS(m.from),
		Peer:            m.to,
		Addresses:       addresses,
		BudgetMs:        budgetMs,
		MarginMs:        marginMs,
		ResumeLatencyMs: resumeLatencyMs,
		Connections:     connections,
		RAMBytes:        ram,
		TimeoutS:        ourLimitS,
	}, source.onEvent); err != nil {
		return err
	}
	if err := await(ctx, source.Migrator, destination.Migrator); err != nil {
		return err
	}
	m.note(source, destination)
	_, err = os.Lstat(filepath.Join(dir, migratorapi.CommittedMarker))
	m.committed = err == nil
	return nil
}

func await(ctx context.Context, ends ...*pair.Migrator) error {
	for _, e := range ends {
		select {
		case <-e.Done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// note copies the results of the source's and the destination's migrator into the benchmark's result row.
func (m *measurement) note(source, destination *end) {
	m.row.MigratorCPUS = source.CPUSeconds() + destination.CPUSeconds()
	m.row.FirstPassS = source.firstPass.Seconds()
	m.row.Outcome, m.row.Reason = failed, "the source migrator exited without a result"
	if r := source.Result; r != nil {
		m.row.Outcome, m.row.Reason, m.row.StopMs, m.row.TotalS = string(r.Outcome), r.Reason, r.StopMs, r.TotalS
		m.row.Passes = r.Passes
		if r.StopMs > 0 {
			m.row.Parts = &r.Parts
		}
		if r.Outcome == migratorapi.Moved && !r.DigestEqual {
			m.row.Outcome, m.row.Reason = failed, "moved with unequal digests"
		}
	}
}
