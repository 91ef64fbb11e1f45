package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/move"
	"bumpless/migrate/qmp"
	"bumpless/migrate/stream"
	"bumpless/migrate/timeout"

	"golang.org/x/sys/unix"
)

const (
	// endTimeout is how long QEMU gets to cancel a migration and to resume the guest.
	endTimeout = 10 * time.Second
	// releaseTimeout is how long the source's QEMU gets to complete its migration once the guest runs at the
	// destination.
	releaseTimeout = 2 * time.Second
)

// Source is the QEMU that runs the guest.
type Source struct {
	socket  string // path of the QEMU monitor socket reserved for migrations
	monitor *qmp.Client
	stream  *Stream
	brake   brake
}

var _ move.Source = (*Source)(nil)

// NewSource returns the Source for the QEMU with the given monitor socket. Check connects to it.
func NewSource(socket string) *Source { return &Source{socket: socket} }

// Check connects to QEMU. It returns an error if the guest is not running or is already migrating.
func (s *Source) Check(ctx context.Context) (err error) {
	if s.monitor == nil {
		if s.monitor, err = qmp.Dial(ctx, s.socket); err != nil {
			return err
		}
	}
	status, err := statusOf(ctx, s.monitor, "query-status")
	if err != nil {
		return err
	}
	if status != "running" {
		return fmt.Errorf("the guest is %q: only a running guest is moved", status)
	}
	migration, err := statusOf(ctx, s.monitor, "query-migrate")
	if err != nil {
		return err
	}
	switch migration {
	case "", "none", "completed", "failed", "cancelled":
		return s.checkDirtyLog(ctx)
	case "cancelling":
		return fmt.Errorf("an earlier migration is still %q: try again later", migration)
	}
	return fmt.Errorf("a migration is %q already: cancel it first", migration)
}

// checkDirtyLog refuses to move an emulated guest whose RAM consists of several memory backends, as with NUMA nodes.
//
// Under TCG, QEMU (at least 9.0 to 10.0) tracks dirty pages only in the first backend. The cause is that
// cpu_physical_memory_sync_dirty_bitmap passes tlb_reset_dirty_range_all an offset within the block instead of an
// offset within all RAM. With two backends of 80 MiB, 6 pages of the second were outdated at the destination, and the
// guest panicked after it resumed. The move's memory digests cannot detect this, because they cover only the pages that
// QEMU reported. Under KVM, the kernel tracks the dirty pages.
func (s *Source) checkDirtyLog(ctx context.Context) error {
	var kvm struct {
		Enabled bool `json:"enabled"`
	}
	if err := s.monitor.Execute(ctx, "query-kvm", nil, &kvm); err != nil || kvm.Enabled {
		return err
	}
	var backends []struct{}
	if err := s.monitor.Execute(ctx, "query-memdev", nil, &backends); err != nil {
		return err
	}
	if len(backends) > 1 {
		return migratorapi.Refuse(fmt.Errorf("the guest's RAM has %d memory backends, "+
			"and without KVM QEMU misses what is written to all but the first: "+
			"start the guest with one memory backend, or with KVM", len(backends)))
	}
	return nil
}

// Running returns an error if the guest has been paused.
func (s *Source) Running(ctx context.Context) error {
	status, err := statusOf(ctx, s.monitor, "query-status")
	if err == nil && status != "running" {
		err = fmt.Errorf("the guest is %q: it was paused from outside the move", status)
	}
	return err
}

// Memory scans the guest's memory file, if QEMU shares one.
func (s *Source) Memory(started *memory.Scanner) (*memory.Scanner, error) {
	return memory.ScannerOf(s.monitor.PeerPID(), started)
}

// Configure sets QEMU's migration parameters so that QEMU never stops the guest by itself to finish the migration (see
// package stream). Only Pause stops the guest.
func (s *Source) Configure(ctx context.Context, waits bool) error {
	if err := configureMigration(ctx, s.monitor, map[string]bool{
		"return-path": true, "events": true, "switchover-ack": true,
		"xbzrle": false, "multifd": false, "auto-converge": false, "postcopy-ram": false,
		// QEMU then pauses after the guest has stopped, and gives up the disks only in ReleaseDisks.
		"pause-before-switchover": waits,
	}); err != nil {
		return err
	}
	parameters := map[string]any{
		"max-bandwidth": int64(20e9), "avail-switchover-bandwidth": int64(1e12), "downtime-limit": 2000,
	}
	return s.monitor.Execute(ctx, "migrate-set-parameters", parameters, nil)
}

func configureMigration(ctx context.Context, q *qmp.Client, capabilities map[string]bool) error {
	var list []map[string]any
	for name, on := range capabilities {
		list = append(list, map[string]any{"capability": name, "state": on})
	}
	return q.Execute(ctx, "migrate-set-capabilities", map[string]any{"capabilities": list}, nil)
}

// Begin starts QEMU's migration into a socket pair and returns the stream from the other end.
func (s *Source) Begin(ctx context.Context) (move.Stream, error) {
	return s.begin(ctx, func(theirs *os.File) { theirs.Close() })
}

// begin implements Begin. It passes QEMU's end of the socket pair to sent once QEMU has its own copy.
func (s *Source) begin(ctx context.Context, sent func(theirs *os.File)) (move.Stream, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	err = s.monitor.SendFD(ctx, "bumpless", int(theirs.Fd()))
	sent(theirs)
	if err == nil {
		err = s.monitor.Execute(ctx, "migrate", map[string]string{"uri": "fd:bumpless"}, nil)
	}
	if err != nil {
		ours.Close()
		return nil, err
	}
	s.stream = newStream(ours)
	return s.stream, nil
}

// Pause stops the guest.
func (s *Source) Pause(ctx context.Context) error { return s.monitor.Execute(ctx, "stop", nil, nil) }

// switchoverPoll is the interval for polling QEMU while the guest is stopped. One query takes 0.1 ms.
const switchoverPoll = 300 * time.Microsecond

// ReleaseDisks continues the migration, which pauses after the guest has stopped. QEMU then flushes and unlocks the
// disks, and sends the device state. The mirror jobs stay, so that a rollback finds the replica in sync.
func (s *Source) ReleaseDisks(ctx context.Context) error {
	err := timeout.Poll(ctx, switchoverPoll, "QEMU was on its way to the switchover", func() (bool, error) {
		status, err := statusOf(ctx, s.monitor, "query-migrate")
		if err == nil && (status == "failed" || status == "cancelled") {
			err = errors.New("QEMU's migration has " + status)
		}
		return status == "pre-switchover", err
	})
	if err != nil {
		return err
	}
	return s.monitor.Execute(ctx, "migrate-continue", map[string]string{"state": "pre-switchover"}, nil)
}

// Yield does nothing, because QEMU never resumes a stopped guest by itself.
func (s *Source) Yield(context.Context) error { return nil }

// Release lets the source's QEMU complete its migration, by sending it the message (SHUT) with which a destination QEMU
// reports success. It ignores errors, because the source's QEMU is about to be killed.
func (s *Source) Release() {
	shut := stream.ReturnMessage{Type: stream.ReturnShut, Data: make([]byte, 4)}
	if err := stream.WriteReturn(s.stream.pipe, shut); err != nil {
		return
	}
	timer := time.NewTimer(releaseTimeout)
	defer timer.Stop()
	for {
		select {
		case e, open := <-s.monitor.Events:
			if !open || (e.Name == "MIGRATION" && bytes.Contains(e.Data, []byte(`"completed"`))) {
				return
			}
		case <-timer.C:
			return
		}
	}
}

// Resume cancels the migration and resumes the guest. It retries, because QEMU rejects `cont` until the migration has
// fully failed. It closes the stream first, because a QEMU that is blocked in a write while holding its big lock does
// not accept commands.
func (s *Source) Resume() error {
	s.closeStream()
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	for {
		err := s.tryResume(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		var refused *qmp.Error
		if !errors.As(err, &refused) {
			// The connection is gone, perhaps because a command ran into the deadline.
			err := s.redial(ctx)
			if errors.Is(err, unix.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("the source's QEMU is gone: %w", err) // the socket has no listener
			}
		}
		time.Sleep(500 * time.Microsecond)
	}
}

// redial replaces a broken monitor connection.
func (s *Source) redial(ctx context.Context) error {
	fresh, err := qmp.Dial(ctx, s.socket)
	if err == nil {
		s.monitor.Close()
		s.monitor = fresh
	}
	return err
}

func (s *Source) tryResume(ctx context.Context) error {
	if err := s.monitor.Execute(ctx, "migrate_cancel", nil, nil); err != nil {
		return err
	}
	if err := s.monitor.Execute(ctx, "cont", nil, nil); err != nil {
		return err
	}
	status, err := statusOf(ctx, s.monitor, "query-status")
	if err == nil && status != "running" {
		err = &qmp.Error{Command: "cont", Desc: "the guest is " + status}
	}
	return err
}

// Cancel cancels the migration without changing the guest's state.
func (s *Source) Cancel() error {
	s.closeStream()
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	if err := s.monitor.Execute(ctx, "migrate_cancel", nil, nil); err != nil {
		return fmt.Errorf("cancel the migration: %w", err)
	}
	for {
		status, err := statusOf(ctx, s.monitor, "query-migrate")
		if err != nil {
			return fmt.Errorf("cancel the migration: %w", err)
		}
		switch status {
		case "cancelled", "failed", "", "none":
			return nil
		case "completed":
			return errors.New("cancel the migration: QEMU reports that it has already completed")
		}
		time.Sleep(time.Millisecond)
	}
}

func (s *Source) closeStream() {
	if s.stream != nil {
		s.stream.Close()
	}
}

// Close closes the stream and the monitor connection.
func (s *Source) Close() {
	s.brake.release()
	s.closeStream()
	if s.monitor != nil {
		s.monitor.Close()
	}
}
