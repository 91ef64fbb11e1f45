package qemu

import (
	"bytes"
	"context"
	"errors"
	"os"
	"sync"

	"bumpless/migrate/move"

	"golang.org/x/sys/unix"
)

var _ move.StandbySource = (*Source)(nil)

// BeginStandby is like Begin, but keeps QEMU's end of the socket pair for Rest.
func (s *Source) BeginStandby(ctx context.Context) (move.Stream, error) {
	return s.begin(ctx, s.brake.hold)
}

// Rest makes QEMU's migration thread block at its next write, or lets it continue.
func (s *Source) Rest(on bool) { s.brake.set(on) }

// Watch returns an error as soon as the guest stops or the migration ends. It returns nil when ctx ends, and Rest has
// no effect from then on.
//
// QEMU begins the switchover of a stopped guest by itself. Its migration thread is nearly always blocked in a write, so
// the caller can usually cancel the migration first. Otherwise QEMU waits before it gives up the disks (see Configure).
func (s *Source) Watch(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			s.brake.release()
			return nil
		case e, open := <-s.monitor.Events:
			is := func(status string) bool {
				return e.Name == "MIGRATION" && bytes.Contains(e.Data, []byte(`"`+status+`"`))
			}
			switch {
			case !open:
				return errors.New("the source's QEMU is gone")
			case e.Name == "STOP", is("pre-switchover"):
				return errors.New("the guest was paused from outside the standby")
			case is("failed"), is("cancelling"):
				return errors.New("the source's QEMU ended the migration")
			}
		}
	}
}

// brake controls the size of QEMU's send buffer.
//
// QEMU scans for dirty pages until its buffer is full. A quiet guest's scans find almost nothing, so several hundred
// fit. Each scan takes QEMU's big lock, walks the whole dirty bitmap and sends an event to every monitor.
type brake struct {
	mu     sync.Mutex
	theirs *os.File // QEMU's end of the socket pair; nil after release
}

func (b *brake) hold(theirs *os.File) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.theirs = theirs
}

func (b *brake) set(on bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.resize(on)
}

func (b *brake) resize(small bool) {
	if b.theirs == nil {
		return
	}
	size := pipeBuffer
	if small {
		size = 0 // the kernel rounds up to its minimum
	}
	if raw, err := b.theirs.SyscallConn(); err == nil {
		// Neither call fails for an open socket, and a wrong size only costs time.
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, size) })
	}
}

// release restores the buffer and closes QEMU's end, so that the stream ends when QEMU closes it too.
func (b *brake) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.theirs != nil {
		b.resize(false)
		b.theirs.Close()
		b.theirs = nil
	}
}
