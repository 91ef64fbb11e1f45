package move

import (
	"context"
	"os"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/policy"
)

// Daemon connects a move to the host's daemon that started it.
type Daemon struct {
	// Report is called with each of the move's events, in sequence. It must not block.
	Report func(migratorapi.Event)
	// AllowStop asks the daemon whether the guest may be stopped now, and returns nil if so. The daemon checks its
	// host's lease, the cluster's quorum and the state of the guest's redundant partner. If the field is nil, the stop
	// is always allowed.
	AllowStop func(ctx context.Context) error
	// Disks asks the daemon, which replicates the guest's local disks, to do its part of the switchover. On the source,
	// it returns nil once the destination has every write that the guest has issued. On the destination, it returns nil
	// once the hypervisor has taken over the images and mirrors them back to the source.
	Disks func(ctx context.Context) error
	// Runs signals that the destination's daemon has confirmed to this host's daemon that the guest runs there.
	Runs <-chan struct{}
	// Move delivers the command that turns a standby into a move.
	Move <-chan Order
	// Seed is an earlier copy of the guest's memory, or nil. The destination consumes and closes it.
	Seed *os.File
	// GoOn lets a move continue that a test has paused with the PauseAt setting.
	GoOn <-chan struct{}
	// Measurements lets a test replace the measurements from which the policy estimates the downtime. It may be nil.
	Measurements func(*policy.Situation)
}

// Order is the daemon's command to move the guest of a standby.
type Order struct {
	Config migratorapi.SourceConfig // see migratorapi.Command.Source
	At     time.Time                // when the command arrived
}

// pause lets a test hold the move in one phase. If now equals at, it blocks until GoOn is signalled.
func (d Daemon) pause(ctx context.Context, now, at migratorapi.Phase) {
	if now != at {
		return
	}
	select {
	case <-d.GoOn:
	case <-ctx.Done():
	}
}
