package move

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"bumpless/migrate/bandwidth"
	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/link"
	"bumpless/migrate/timeout"
)

// stopAlone is for the hypervisor to stop the guest, before the stream is read beside it: it
// takes 1 to 3 ms.
const stopAlone = 10 * time.Millisecond

// switchover is the commit with a deadline: it stops the guest at T0, sends what is left, and
// commits or rolls back. One context bounds all between STOP and COMMIT; its end is ROLLBACK.
func (s *source) switchover(ctx context.Context) {
	t0 := time.Now()
	limit := t0.Add(s.stopLimit())
	stopped, cancel := timeout.At(ctx, limit, s.stopLimitText())
	defer cancel()
	s.daemon.Report(gatewayapi.Event{Phase: gatewayapi.Stopped, AtMs: gatewayapi.Ms(time.Since(s.began)), ResumeLatencyMs: s.cfg.ResumeLatencyMs})
	err := s.stopAndSend(stopped, t0)
	if err == nil {
		err = s.guest.Yield(stopped)
	}
	if err == nil && !time.Now().Before(limit) {
		err = errors.New("READY came after the deadline")
	}
	if err == nil {
		// What broke since READY: a COMMIT that cannot arrive would leave the guest
		// in doubt.
		err = s.remote.pendingError()
	}
	if err == nil {
		err = s.mark(limit)
	}
	if err != nil {
		s.rollback(t0, err)
		return
	}
	s.commit(t0)
}

// stopAndSend takes the move from STOP to READY.
func (s *source) stopAndSend(ctx context.Context, t0 time.Time) error {
	parts := &s.result.Parts
	if err := s.stop(ctx); err != nil {
		return err
	}
	parts.StoppedMs = gatewayapi.Ms(time.Since(t0))
	s.pause(ctx, gatewayapi.Stopped)
	s.reader.readOn()
	s.reader.table.ReleaseAll()
	if err := s.disks.Finish(ctx); err != nil {
		return err
	}
	s.remote.pace.Enter(bandwidth.MemoryOnly)
	if len(s.cfg.LocalDisks) > 0 {
		parts.MirrorMs = gatewayapi.Ms(time.Since(t0))
	}
	end, err := s.streamEnd(ctx)
	if err != nil {
		return err
	}
	parts.RAMEndMs, parts.TailMs = gatewayapi.Ms(end.ramEnd.Sub(t0)), gatewayapi.Ms(end.tailDone.Sub(t0))
	s.phase(gatewayapi.Draining)
	s.pause(ctx, gatewayapi.Draining)
	if err := s.drain(ctx, end.tail); err != nil {
		return err
	}
	parts.DrainedMs = gatewayapi.Ms(time.Since(t0))
	ready, err := s.remote.expect(ctx, link.Ready)
	if err != nil {
		return err
	}
	parts.ReadyMs = gatewayapi.Ms(time.Since(t0))
	s.result.DigestEqual = bytes.Equal(ready.Body, s.reader.table.Digest().Bytes())
	if !s.result.DigestEqual {
		return errors.New("the digests differ: the destination's memory is not the source's")
	}
	s.phase(gatewayapi.AtReady)
	s.pause(ctx, gatewayapi.AtReady)
	if ctx.Err() != nil {
		return timeout.Error(ctx, "the destination was ready")
	}
	return nil
}

// stop the guest. QEMU's migration thread can see that the guest is stopped before `stop` is
// answered, and write under the lock that the answer needs: the stream must be read then. Not
// at once, or QEMU looks for dirty pages under that lock again and again while `stop` wants
// it.
func (s *source) stop(ctx context.Context) error {
	s.remote.pace.Enter(bandwidth.HandingOver)
	reading := time.AfterFunc(stopAlone, s.reader.readOn)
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

// drain writes all that is pending, a barrier on each connection, the device
// state and the digest.
func (s *source) drain(ctx context.Context, tail []byte) error {
	done := make(chan error, 1)
	go func() { done <- s.sendRest(tail) }()
	for {
		select {
		case err := <-done:
			return err
		case f := <-s.remote.frames:
			// The answer can be here before the goroutine above has said that
			// the question was sent.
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

// mark makes the marker file: from here on the source never runs again by the
// gateway's doing. A file system may take its time for that: past the deadline the
// marker goes again, and COMMIT is not sent. One that cannot be taken back stands.
func (s *source) mark(limit time.Time) error {
	path := filepath.Join(s.cfg.RunDir, gatewayapi.CommittedMarker)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("mark the move as committed: %w", err)
	}
	if err = f.Close(); err == nil && !time.Now().Before(limit) {
		err = errors.New("it was made after the deadline: is the file system under it slow?")
	}
	if err != nil && os.Remove(path) == nil {
		return fmt.Errorf("mark the move as committed: %s: %w", path, err)
	}
	return nil
}

// commit sends COMMIT and waits for RUNNING. There is no way back.
func (s *source) commit(t0 time.Time) {
	ctx, cancel := timeout.After(context.Background(), runningWait, "the %s for RUNNING", runningWait)
	defer cancel()
	s.phase(gatewayapi.Committed)
	s.pause(ctx, gatewayapi.Committed)
	reason, err := s.awaitRunning(ctx, t0)
	s.result.StopMs = gatewayapi.Ms(time.Since(t0))
	if err != nil {
		s.finish(gatewayapi.InDoubt, err)
		return
	}
	s.result.Parts.RunningMs = s.result.StopMs
	s.phase(gatewayapi.Running)
	s.guest.Release()
	s.finish(gatewayapi.Moved, nil)
	s.result.Reason = reason
}

// awaitRunning sends COMMIT and returns when the guest runs: by RUNNING, or with a reason
// when the daemon says so.
func (s *source) awaitRunning(ctx context.Context, t0 time.Time) (reason string, err error) {
	sent := make(chan error, 1)
	go func() { sent <- s.remote.ControlWithin(link.Frame{Type: link.Commit}, runningWait) }()
	for err == nil {
		select {
		case err = <-sent:
			if sent = nil; err != nil {
				err = fmt.Errorf("COMMIT could not be sent: %w", err)
				break
			}
			s.result.Parts.CommitMs = gatewayapi.Ms(time.Since(t0))
		case f := <-s.remote.frames:
			if err = saidRunning(f); err == nil {
				return "", nil
			}
		case err = <-s.remote.broken:
			// What came before the link broke still counts.
			select {
			case f := <-s.remote.frames:
				if err = saidRunning(f); err == nil {
					return "", nil
				}
			default:
				err = fmt.Errorf("COMMIT was sent, RUNNING did not come: %w", err)
			}
		case <-s.daemon.Runs:
			return "RUNNING did not come, the daemons say that the guest runs", nil
		case <-ctx.Done():
			return "", fmt.Errorf("COMMIT was sent, RUNNING did not come: %w", timeout.Error(ctx, "waiting for RUNNING"))
		}
	}
	return s.awaitDaemon(ctx, err)
}

func saidRunning(f link.Frame) error {
	if err := check(f, link.Running); err != nil {
		return fmt.Errorf("COMMIT was sent, RUNNING did not come: %w", err)
	}
	return nil
}

// awaitDaemon waits for the daemon, which repeats COMMIT past the gateways, also where the
// destination's gateway has given up: the guest is loaded. The stream of the guest
// stays open: QEMU takes the disks' locks back when it breaks, and the destination
// could not run.
func (s *source) awaitDaemon(ctx context.Context, cause error) (reason string, err error) {
	if !s.cfg.CommitAgain {
		return "", cause
	}
	s.phase(gatewayapi.Unanswered)
	select {
	case <-s.daemon.Runs:
		return cause.Error() + "; the daemons say that the guest runs", nil
	case <-ctx.Done():
		return "", cause
	}
}

// pause waits in a phase, for tests.
func (s *source) pause(ctx context.Context, p gatewayapi.Phase) {
	s.daemon.pause(ctx, p, s.cfg.PauseAt)
}
