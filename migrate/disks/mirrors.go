package disks

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/nbd"
	"bumpless/migrate/timeout"
)

// Source is what mirroring needs of the hypervisor that runs the guest. Disks are named as
// the hypervisor knows them.
type Source interface {
	// DiskSocket is the path of a unix socket that the hypervisor can connect to.
	DiskSocket() string
	// AttachTarget connects to the destination's image of a disk, by NBD over DiskSocket, and
	// refuses one of another size.
	AttachTarget(ctx context.Context, disk string) error
	// StartMirror copies a disk to its target, and then what the guest writes.
	StartMirror(ctx context.Context, disk string) error
	// InStep tells whether every mirror is, and how many bytes are left to send. A mirror
	// that has ended is an error.
	InStep(ctx context.Context, disks []string) (all bool, left int64, err error)
	// Running is an error for a guest that somebody has paused.
	Running(ctx context.Context) error
	// FinishMirrors of a stopped guest, and let its migration go on: both images are equal
	// from then on, and nobody writes to either.
	FinishMirrors(ctx context.Context, disks []string) error
	// RemoveMirrors that any move has left.
	RemoveMirrors(ctx context.Context) error
}

// Mirrors of a guest's local disks, at the source. Without disks there is nothing to do, and
// nothing is done.
type Mirrors struct {
	Meter link.Meter // of the disks' connections

	guest    Source
	disks    []string
	fail     func(error)
	tunnels  []*tunnel
	finished atomic.Bool // the tunnels may end: the mirrors are over, one way or the other
	watch    *watch      // nil: nobody checks them
}

// watch is a goroutine that checks the mirrors.
type watch struct{ enough, ended chan struct{} }

const (
	// catchUpPoll is how often the mirrors are looked at before the guest is stopped,
	// mirrorPoll while they copy.
	catchUpPoll = 10 * time.Millisecond
	mirrorPoll  = 200 * time.Millisecond
	// checkWait is for one look at the mirrors, removeWait for the removal of what a move has
	// left.
	checkWait  = 10 * time.Second
	removeWait = 5 * time.Second
)

// NewMirrors of a guest's disks. fail is told why the move cannot go on.
func NewMirrors(guest Source, disks []string, fail func(error)) *Mirrors {
	return &Mirrors{guest: guest, disks: disks, fail: fail}
}

// Connect takes a connection for each disk, in their order.
func (m *Mirrors) Connect(conns []link.Conn, raws []*net.TCPConn) error {
	for i, c := range conns {
		t, err := newTunnel(c, raws[i])
		if err != nil {
			for _, c := range conns[i:] {
				c.Cut()
			}
			return err
		}
		m.tunnels = append(m.tunnels, t)
	}
	return nil
}

// Conns are the connections of the disks.
func (m *Mirrors) Conns() (list []link.Conn) {
	for _, t := range m.tunnels {
		list = append(list, t.conn)
	}
	return list
}

// Copy begins to mirror every disk and returns when all are in step. It takes as long as the
// link needs for their content. check is called in between; an error of it ends the copying.
func (m *Mirrors) Copy(ctx context.Context, check func() error) error {
	if err := m.guest.RemoveMirrors(ctx); err != nil { // of a gateway that was killed
		return err
	}
	if err := m.attachTargets(ctx); err != nil {
		return err
	}
	for _, disk := range m.disks {
		if err := m.guest.StartMirror(ctx, disk); err != nil {
			return err
		}
	}
	return timeout.Poll(ctx, mirrorPoll, "the local disks were being mirrored", func() (bool, error) {
		if err := check(); err != nil {
			return false, err
		}
		all, _, err := m.guest.InStep(ctx, m.disks)
		return all, err
	})
}

// attachTargets connects the hypervisor to the destination's images, through this process.
func (m *Mirrors) attachTargets(ctx context.Context) error {
	l, err := nbd.Listen(m.guest.DiskSocket())
	if err != nil {
		return err
	}
	defer l.Close() // removes the socket too
	for i, disk := range m.disks {
		go m.serve(l, disk, m.tunnels[i])
		if err := m.guest.AttachTarget(ctx, disk); err != nil {
			return err
		}
	}
	return nil
}

// serve takes the hypervisor's connection for one disk and forwards it. If it ends before the
// mirrors are finished, the link is the cause.
func (m *Mirrors) serve(l net.Listener, disk string, t *tunnel) {
	local, err := l.Accept()
	if err == nil {
		err = link.Broken(t.forwardRequests(local))
	}
	if m.finished.Load() {
		return
	}
	m.fail(fmt.Errorf("the mirror of disk %s broke: %w", disk, err))
}

// Watch checks the mirrors, and that the guest runs, while memory is being sent. QEMU waits
// for the mirrors' end before its switchover, so that the end of its stream does not show a
// guest that somebody else has paused.
func (m *Mirrors) Watch() {
	if len(m.disks) > 0 {
		m.watch = &watch{make(chan struct{}), make(chan struct{})}
		go m.keepWatching(*m.watch)
	}
}

func (m *Mirrors) keepWatching(w watch) {
	defer close(w.ended)
	ticker := time.NewTicker(mirrorPoll)
	defer ticker.Stop()
	for {
		select {
		case <-w.enough:
			return
		case <-ticker.C:
		}
		if err := m.check(); err != nil {
			if !m.finished.Load() {
				m.fail(err)
			}
			return
		}
	}
}

func (m *Mirrors) check() error {
	// Not the move's context: one that ends would close the monitor connection.
	ctx, cancel := context.WithTimeout(context.Background(), checkWait)
	defer cancel()
	if _, _, err := m.guest.InStep(ctx, m.disks); err != nil {
		return err
	}
	return m.guest.Running(ctx)
}

// StopWatching returns when nobody checks the mirrors any more.
func (m *Mirrors) StopWatching() {
	if w := m.watch; w != nil {
		close(w.enough)
		<-w.ended
		m.watch = nil
	}
}

// CatchUp waits until the mirrors have at most so many bytes left to send: the guest can be
// stopped then, as far as its disks go. The mirrors are not watched any more: the watch would
// take our own stop for somebody else's.
func (m *Mirrors) CatchUp(ctx context.Context, wait time.Duration, allowed int64) error {
	if len(m.disks) == 0 {
		return nil
	}
	m.StopWatching()
	end := time.Now().Add(wait)
	return timeout.Poll(ctx, catchUpPoll, "the mirrors were catching up", func() (bool, error) {
		all, left, err := m.guest.InStep(ctx, m.disks)
		near := all && left <= allowed
		if err == nil && !near && time.Now().After(end) {
			err = fmt.Errorf("the guest writes to its disks faster than the link takes: %d KiB are left, %d KiB fit the budget", left>>10, allowed>>10)
		}
		return near, err
	})
}

// Finish ends the mirrors of a stopped guest.
func (m *Mirrors) Finish(ctx context.Context) error {
	if len(m.disks) == 0 {
		return nil
	}
	all, _, err := m.guest.InStep(ctx, m.disks)
	if err != nil {
		return err
	}
	if !all {
		return errors.New("the mirror of a disk is not in step any more")
	}
	m.finished.Store(true)
	return m.guest.FinishMirrors(ctx, m.disks)
}

// Cut closes the connections to the destination's disks at once: the hypervisor may wait for
// one of them, and would not take a command.
func (m *Mirrors) Cut() {
	m.finished.Store(true)
	for _, t := range m.tunnels {
		t.cut()
	}
}

// Remove takes away what a move that did not succeed has left in the hypervisor. The guest
// runs on meanwhile; what cannot be removed now the next move removes.
func (m *Mirrors) Remove() {
	if len(m.disks) == 0 {
		return
	}
	m.Cut()
	ctx, cancel := context.WithTimeout(context.Background(), removeWait)
	defer cancel()
	_ = m.guest.RemoveMirrors(ctx)
}
