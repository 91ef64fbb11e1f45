package move

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/timeout"
)

// stopAlone is how long the move waits for the hypervisor to stop the guest before it resumes reading the migration
// stream, which a blocked hypervisor may need (see source.stop). Stopping normally takes 1 to 3 ms.
const stopAlone = 10 * time.Millisecond

// switchover stops the guest, sends its remaining memory and device state, and then commits the move or rolls it back.
// All steps between stopping the guest and committing share one deadline. If the deadline passes, the guest is resumed
// at the source.
func (s *source) switchover(ctx context.Context) {
	t0 := time.Now()
	limit := t0.Add(s.stopLimit())
	stopped, cancel := timeout.At(ctx, limit, s.stopLimitText())
	defer cancel()
	s.daemon.Report(migratorapi.Event{
		Phase:           migratorapi.Stopped,
		AtMs:            migratorapi.Ms(time.Since(s.began)),
		ResumeLatencyMs: s.cfg.ResumeLatencyMs,
	})
	err := s.stopAndSend(stopped, t0)
	if err == nil {
		err = s.guest.Yield(stopped)
	}
	if err == nil && !time.Now().Before(limit) {
		err = errors.New("READY came after the deadline")
	}
	if err == nil {
		// Check whether the link or the destination has failed since the destination reported that it is ready. If the
		// source committed now and its COMMIT message could not arrive, neither host would run the guest.
		err = s.remote.pendingError()
	}
	if err == nil {
		err = s.createMarker(limit)
	}
	if err != nil {
		s.rollback(t0, err)
		return
	}
	s.commit(t0)
}

// stopAndSend stops the guest, gives up its local disks, sends its remaining memory and device state, and waits
// until the destination reports with a READY message that it has loaded the guest.
func (s *source) stopAndSend(ctx context.Context, t0 time.Time) error {
	parts := &s.result.Parts
	if err := s.stop(ctx); err != nil {
		return err
	}
	parts.StoppedMs = migratorapi.Ms(time.Since(t0))
	s.pause(ctx, migratorapi.Stopped)
	s.reader.readToEnd()
	s.reader.table.ReleaseAll()
	if err := s.releaseDisks(ctx, t0); err != nil {
		return err
	}
	end, err := s.streamEnd(ctx)
	if err != nil {
		return err
	}
	parts.RAMEndMs, parts.TailMs = migratorapi.Ms(end.ramEnd.Sub(t0)), migratorapi.Ms(end.tailDone.Sub(t0))
	s.phase(migratorapi.Draining)
	s.pause(ctx, migratorapi.Draining)
	if err := s.drain(ctx, end.tail); err != nil {
		return err
	}
	parts.DrainedMs = migratorapi.Ms(time.Since(t0))
	ready, err := s.remote.expect(ctx, link.Ready)
	if err != nil {
		return err
	}
	parts.ReadyMs = migratorapi.Ms(time.Since(t0))
	s.result.DigestEqual = bytes.Equal(ready.Body, s.reader.table.Digest().Bytes())
	if !s.result.DigestEqual {
		return errors.New("the digests differ: the destination's memory does not match the source's")
	}
	s.phase(migratorapi.AtReady)
	s.pause(ctx, migratorapi.AtReady)
	if ctx.Err() != nil {
		return timeout.Error(ctx, "the destination was ready")
	}
	return nil
}

// stop pauses the guest with QEMU's `stop` command.
//
// The command can deadlock: QEMU's migration thread may notice the stopped guest first, and block on a write to the
// migration stream while it holds a lock that the command needs. So stop has the stream read while it waits for the
// answer. Reading starts only after the delay stopAlone, because it makes QEMU scan for dirty pages repeatedly, and
// those scans compete with the command for the same lock.
func (s *source) stop(ctx context.Context) error {
	reading := time.AfterFunc(stopAlone, s.reader.readToEnd)
	err := s.guest.Pause(ctx)
	reading.Stop()
	if err != nil && ctx.Err() != nil {
		return timeout.Error(ctx, "QEMU was asked to stop the guest")
	}
	return err
}

func (s *source) streamEnd(ctx context.Context) (ending, error) {
	select {
	case e := <-s.reader.ended:
		return e, e.err
	case f := <-s.remote.frames:
		return ending{}, unexpected(f)
	case err := <-s.remote.broken:
		return ending{}, s.remote.linkError(err)
	case err := <-s.remote.Failure():
		return ending{}, s.remote.linkError(err)
	case <-ctx.Done():
		return ending{}, timeout.Error(ctx, "the guest's memory was still being read")
	}
}

// drain sends everything that remains once the guest is stopped: the unsent pages, a BARRIER frame on each connection
// to mark the end of the pages, the device state, and the digest of the guest's memory.
func (s *source) drain(ctx context.Context, tail []byte) error {
	done := make(chan error, 1)
	go func() { done <- s.sendRest(tail) }()
	for {
		select {
		case err := <-done:
			return err
		case f := <-s.remote.frames:
			// The destination's READY frame can arrive before the goroutine above has reported that it sent everything.
			// Keep that frame for the next step.
			if f.Type != link.Ready || s.remote.early != nil {
				return unexpected(f)
			}
			s.remote.early = &f
		case err := <-s.remote.broken:
			return s.remote.linkError(err)
		case err := <-s.remote.Failure():
			return s.remote.linkError(err)
		case <-ctx.Done():
			return timeout.Error(ctx, "memory was being sent")
		}
	}
}

func (s *source) sendRest(tail []byte) error {
	compressor, err := link.NewCompressor()
	if err != nil {
		return err
	}
	body, codec := compressor.Compress(tail, link.Usual)
	if !s.reader.table.Drain() {
		return errors.New("the link broke while memory was being sent")
	}
	if err := s.remote.Barrier(1); err != nil {
		return err
	}
	if err := s.remote.Control(link.Frame{Type: link.Tail, Codec: codec, Body: body}); err != nil {
		return err
	}
	return s.remote.Control(link.Frame{Type: link.Digest, Body: s.reader.table.Digest().Bytes()})
}

// createMarker creates the file that records that the move is committed. Once the file exists, the guest is never
// resumed at the source by this process. If the deadline passes while a slow file system creates the file, it removes
// it and returns an error, so that the move rolls back. If the file cannot be removed, the move counts as committed.
func (s *source) createMarker(limit time.Time) error {
	path := filepath.Join(s.cfg.RunDir, migratorapi.CommittedMarker)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("mark the move as committed: %w", err)
	}
	if err = f.Close(); err == nil && !time.Now().Before(limit) {
		err = errors.New("the marker was made after the deadline; check whether its file system is slow")
	}
	if err != nil && os.Remove(path) == nil {
		return fmt.Errorf("mark the move as committed: %s: %w", path, err)
	}
	return nil
}

// commit sends the COMMIT message, which lets the destination start the guest, and waits for the destination to confirm
// that the guest runs. The move can no longer be rolled back.
func (s *source) commit(t0 time.Time) {
	ctx, cancel := timeout.After(context.Background(), runningTimeout, "the %s for RUNNING", runningTimeout)
	defer cancel()
	s.phase(migratorapi.Committed)
	s.pause(ctx, migratorapi.Committed)
	reason, err := s.awaitRunning(ctx, t0)
	s.result.StopMs = migratorapi.Ms(time.Since(t0))
	if err != nil {
		s.finish(migratorapi.InDoubt, err)
		return
	}
	s.result.Parts.RunningMs = s.result.StopMs
	s.phase(migratorapi.Running)
	s.guest.Release()
	s.finish(migratorapi.Moved, nil)
	s.result.Reason = reason
}

// awaitRunning sends the COMMIT message and waits until the guest runs at the destination. The destination normally
// confirms that with a RUNNING frame. If the confirmation comes through this host's daemon instead, reason is a note
// about that for the move's result.
func (s *source) awaitRunning(ctx context.Context, t0 time.Time) (reason string, err error) {
	sent := make(chan error, 1)
	go func() { sent <- s.remote.ControlWithin(link.Frame{Type: link.Commit}, runningTimeout) }()
	for err == nil {
		select {
		case err = <-sent:
			if sent = nil; err != nil {
				err = fmt.Errorf("COMMIT could not be sent: %w", err)
				break
			}
			s.result.Parts.CommitMs = migratorapi.Ms(time.Since(t0))
		case f := <-s.remote.frames:
			if err = checkRunning(f); err == nil {
				return "", nil
			}
		case err = <-s.remote.broken:
			// A frame that arrived before the link broke is still valid.
			select {
			case f := <-s.remote.frames:
				if err = checkRunning(f); err == nil {
					return "", nil
				}
			default:
				err = fmt.Errorf("COMMIT was sent, RUNNING did not come: %w", err)
			}
		case <-s.daemon.Runs:
			return "RUNNING did not come, but the daemons confirmed that the guest runs", nil
		case <-ctx.Done():
			return "", fmt.Errorf("COMMIT was sent, RUNNING did not come: %w",
				timeout.Error(ctx, "waiting for RUNNING"))
		}
	}
	return s.awaitDaemon(ctx, err)
}

func checkRunning(f link.Frame) error {
	if err := check(f, link.Running); err != nil {
		return fmt.Errorf("COMMIT was sent, RUNNING did not come: %w", err)
	}
	return nil
}

// awaitDaemon is the fallback if the destination does not confirm the COMMIT message. It waits while this host's daemon
// sends COMMIT directly to the destination's daemon, which can start the loaded guest even if its migrator has
// failed. The migration stream stays open meanwhile. If it were closed, the source's QEMU would take its disk locks
// back and the destination could not start the guest.
func (s *source) awaitDaemon(ctx context.Context, cause error) (reason string, err error) {
	if !s.cfg.CommitAgain {
		return "", cause
	}
	s.phase(migratorapi.Unanswered)
	select {
	case <-s.daemon.Runs:
		return cause.Error() + "; the daemons confirmed that the guest runs", nil
	case <-ctx.Done():
		return "", cause
	}
}

// pause lets a test hold the move in phase p. It blocks only if p is the phase named in the PauseAt setting.
func (s *source) pause(ctx context.Context, p migratorapi.Phase) {
	s.daemon.pause(ctx, p, s.cfg.PauseAt)
}
