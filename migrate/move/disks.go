package move

import (
	"context"
	"fmt"
	"time"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/timeout"
)

// A move carries no disk data. The daemons keep a synchronous replica of the guest's local disks on the destination,
// and the move only notifies them when to hand the disks over (migrate/DESIGN.md, "Local disks").

const (
	// runningPoll is the interval at which the source checks that a guest with local disks still runs. runningCheck
	// limits one check.
	runningPoll  = 200 * time.Millisecond
	runningCheck = 10 * time.Second
	// disksTimeout is how long the destination gets to acknowledge the guest's pending writes before the stop.
	disksTimeout = 2 * time.Second
)

// hypervisorWaits reports whether the hypervisor must wait for ReleaseDisks after the guest has stopped. With local
// disks, the move checks the replica first. During a standby, anybody may pause the guest, and it must keep its disks.
func (s *source) hypervisorWaits() bool { return s.cfg.LocalDisks > 0 || s.cfg.Standby }

// stillRuns returns an error if another client has paused the guest. Only the stream of a hypervisor that does not wait
// for ReleaseDisks reveals the pause.
func (s *source) stillRuns() error {
	if !s.hypervisorWaits() {
		return nil
	}
	// Cancelling the move's context during a command would close the monitor connection, which the move still needs.
	ctx, cancel := context.WithTimeout(context.Background(), runningCheck)
	defer cancel()
	return s.guest.Running(ctx)
}

// checkDisks waits until the destination has acknowledged the guest's pending writes. QEMU's `stop` command waits for
// them too, and the guest cannot be resumed meanwhile.
func (s *source) checkDisks(ctx context.Context) error {
	if s.cfg.LocalDisks == 0 {
		return nil
	}
	ctx, cancel := timeout.After(ctx, disksTimeout, "the %s for the guest's pending writes", disksTimeout)
	defer cancel()
	if err := s.daemon.Disks(ctx); err != nil {
		return s.remote.rootCause(fmt.Errorf("check the replica of the local disks: %w", err))
	}
	return nil
}

// releaseDisks confirms that the destination has every write of the stopped guest, and then lets the hypervisor give up
// the disks. The sequence matters: QEMU aborts if a mirror job writes to a disk that it has given up.
func (s *source) releaseDisks(ctx context.Context, t0 time.Time) error {
	switch {
	case !s.hypervisorWaits():
		return nil
	case s.cfg.LocalDisks == 0:
		return s.guest.ReleaseDisks(ctx)
	}
	if err := s.daemon.Disks(ctx); err != nil {
		return fmt.Errorf("confirm the replica of the local disks: %w", err)
	}
	if err := s.guest.ReleaseDisks(ctx); err != nil {
		return err
	}
	s.result.Parts.MirrorMs = migratorapi.Ms(time.Since(t0))
	return nil
}

// takeDisks starts taking over the local disks, and returns a channel that receives the result. The source must have
// sent the device state, which proves that it no longer writes to the disks.
func (d *destination) takeDisks(ctx context.Context) <-chan error {
	taken := make(chan error, 1)
	if d.cfg.LocalDisks == 0 {
		taken <- nil
		return taken
	}
	go func() {
		err := d.daemon.Disks(ctx)
		if err != nil {
			err = fmt.Errorf("take over the local disks: %w", err)
		}
		taken <- err
	}()
	return taken
}
