package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/memory"
	"bumpless/migrate/move"
	"bumpless/migrate/qmp"
	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

const (
	// endWait is for QEMU to cancel a migration, and to run the guest again.
	endWait = 10 * time.Second
	// releaseWait is for the source's QEMU to finish, after RUNNING.
	releaseWait = 2 * time.Second
)

// Source is the QEMU that runs the guest.
type Source struct {
	socket  string // of the monitor set aside for gateways
	monitor *qmp.Client
	stream  *Stream
	// unplugWait is for the guest's system to let its cards go.
	unplugWait time.Duration
}

var _ move.Source = (*Source)(nil)

// NewSource is the QEMU behind the monitor's socket; Check connects to it.
func NewSource(socket string) *Source { return &Source{socket: socket, unplugWait: unplugWait} }

// Check connects to QEMU, and refuses a guest that does not run or is migrated already.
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
		return fmt.Errorf("an earlier migration is %q still, for up to 30 s if the guest did not let its network card go: try again then", migration)
	}
	return fmt.Errorf("a migration is %q already: cancel it first", migration)
}

// checkDirtyLog refuses an emulated guest whose RAM is made of several memory backends,
// as that of NUMA nodes may be. Under TCG, QEMU (9.0 to 10.0 at least) tells which pages
// were written of the first one only: cpu_physical_memory_sync_dirty_bitmap hands
// tlb_reset_dirty_range_all an offset within the block where it wants one within all of
// RAM, and so goes on missing writes to the others. Of two backends of 80 MiB, 6 pages of
// the second one differed at READY, and the guest panicked when it ran on. The digests
// cannot show that: they are of what the stream brought. Under KVM the kernel keeps that log.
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
		return gatewayapi.Refuse(fmt.Errorf("the guest's RAM has %d memory backends, and without KVM QEMU misses what is written to all but the first: start the guest with one memory backend, or with KVM", len(backends)))
	}
	return nil
}

// Running is an error for a guest that somebody has paused.
func (s *Source) Running(ctx context.Context) error {
	status, err := statusOf(ctx, s.monitor, "query-status")
	if err == nil && status != "running" {
		err = fmt.Errorf("the guest is %q: somebody else has paused it", status)
	}
	return err
}

// Memory scans the guest's memory file, if QEMU shares one.
func (s *Source) Memory(started *memory.Scanner) (*memory.Scanner, error) {
	return memory.ScannerOf(s.monitor.PeerPID(), started)
}

// Configure QEMU's migration. What QEMU's own switchover would decide is set out of reach
// (package stream): the guest is stopped by Pause.
func (s *Source) Configure(ctx context.Context, withDisks bool) error {
	if err := configureMigration(ctx, s.monitor, map[string]bool{
		"return-path": true, "events": true, "switchover-ack": true,
		"xbzrle": false, "multifd": false, "auto-converge": false, "postcopy-ram": false,
		// A mirror must be ended between the guest's stop and QEMU's switchover.
		"pause-before-switchover": withDisks,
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

// Begin makes QEMU migrate into our end of a socket pair.
func (s *Source) Begin(ctx context.Context) (move.Stream, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	err = s.monitor.SendFD(ctx, "bumpless", int(theirs.Fd()))
	theirs.Close()
	if err == nil {
		err = s.monitor.Execute(ctx, "migrate", map[string]string{"uri": "fd:bumpless"}, nil)
	}
	if err != nil {
		ours.Close()
		return nil, err
	}
	s.stream = newStream(ours)
	if err := s.unplugged(ctx); err != nil {
		// QEMU takes the order at once, and ends the migration when the guest has let its card go,
		// or after 30 s. The guest runs meanwhile, and nothing has been sent.
		s.closeStream()
		return nil, errors.Join(err, s.monitor.Execute(context.WithoutCancel(ctx), "migrate_cancel", nil, nil))
	}
	return s.stream, nil
}

// Unplugged begins the names of the slots whose devices QEMU unplugs before a migration: cards of
// the host that a virtio port stands in for (docs/system/virtio-net-failover.rst).
const Unplugged = "unplugged"

// unplugWait: Linux takes a second. QEMU itself would wait for ever.
const unplugWait = 15 * time.Second

// unplugged waits until the guest has let its cards go, if it has any. It runs on by their stand-ins.
func (s *Source) unplugged(ctx context.Context) error {
	var devices []struct {
		Name string `json:"name"`
	}
	if err := s.monitor.Execute(ctx, "qom-list", map[string]string{"path": "/machine/peripheral"}, &devices); err != nil {
		return err
	}
	cards := false
	for _, d := range devices {
		cards = cards || strings.HasPrefix(d.Name, Unplugged)
	}
	for end := time.Now().Add(s.unplugWait); cards; time.Sleep(5 * time.Millisecond) {
		status, err := statusOf(ctx, s.monitor, "query-migrate")
		if err != nil || status != "setup" && status != "wait-unplug" {
			return err
		}
		if time.Now().After(end) {
			return gatewayapi.Refuse(fmt.Errorf("the guest has not let its network card go within %v: does its system join the card with the port that stands in for it (net_failover)? It runs on with its card", s.unplugWait))
		}
	}
	return nil
}

// Pause stops the guest.
func (s *Source) Pause(ctx context.Context) error { return s.monitor.Execute(ctx, "stop", nil, nil) }

// Yield has nothing to do: a QEMU that was stopped is never continued by itself.
func (s *Source) Yield(context.Context) error { return nil }

// Release lets QEMU finish, by the SHUT of a destination that runs well. What goes wrong
// here does not matter: the copy is to be killed.
func (s *Source) Release() {
	if err := stream.WriteReturn(s.stream.pipe, stream.ReturnMessage{Type: stream.ReturnShut, Data: make([]byte, 4)}); err != nil {
		return
	}
	timer := time.NewTimer(releaseWait)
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

// Resume cancels the migration and continues the guest, again and again: QEMU refuses `cont`
// until it has finished failing. The pipe is closed first: QEMU may wait in a write under its
// big lock, and would not take a command.
func (s *Source) Resume() error {
	s.closeStream()
	ctx, cancel := context.WithTimeout(context.Background(), endWait)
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
				return fmt.Errorf("the source's QEMU is gone: %w", err) // nobody listens: it is dead
			}
		}
		time.Sleep(500 * time.Microsecond)
	}
}

// redial makes a new connection in place of one that is gone.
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

// Cancel the migration; the guest's state is not changed.
func (s *Source) Cancel() error {
	s.closeStream()
	ctx, cancel := context.WithTimeout(context.Background(), endWait)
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
			return errors.New("cancel the migration: QEMU says that it completed")
		}
		time.Sleep(time.Millisecond)
	}
}

func (s *Source) closeStream() {
	if s.stream != nil {
		s.stream.Close()
	}
}

// Close the stream and the connection to the monitor.
func (s *Source) Close() {
	s.closeStream()
	if s.monitor != nil {
		s.monitor.Close()
	}
}
