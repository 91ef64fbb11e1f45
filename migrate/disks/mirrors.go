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

// Source is the part of the source's hypervisor that disk mirroring needs. Disks are identified by the hypervisor's
// names for them.
type Source interface {
	// DiskSocket returns the path of a unix socket that the hypervisor can connect to.
	DiskSocket() string
	// AttachTarget connects to the destination's image of a disk, by NBD over DiskSocket. It rejects an image of a
	// different size.
	AttachTarget(ctx context.Context, disk string) error
	// StartMirror starts copying a disk to its target and then keeps forwarding the guest's writes.
	StartMirror(ctx context.Context, disk string) error
	// InStep reports whether all mirrors are in sync, and how many bytes are left to send. It returns an error if a
	// mirror has ended.
	InStep(ctx context.Context, disks []string) (all bool, left int64, err error)
	// Running returns an error if the guest has been paused.
	Running(ctx context.Context) error
	// FinishMirrors completes the mirrors of a stopped guest and lets its migration continue. Afterwards both images
	// are equal and neither is written to.
	FinishMirrors(ctx context.Context, disks []string) error
	// RemoveMirrors removes the mirrors left by this move or an earlier one.
	RemoveMirrors(ctx context.Context) error
}

// Mirrors manages the mirrors of a guest's local disks at the source. It does nothing if the guest has no local disks.
type Mirrors struct {
	Meter link.Meter // counts the bytes on the disks' connections

	guest    Source
	disks    []string
	fail     func(error)
	tunnels  []*tunnel
	finished atomic.Bool // the mirrors have completed or been aborted, so the tunnels may close
	watch    *watch      // nil while the mirrors are not being watched
}

// watch controls the goroutine that checks the mirrors.
type watch struct{ enough, ended chan struct{} }

const (
	// catchUpPoll is the interval for polling the mirrors just before the guest is stopped. mirrorPoll is the interval
	// while they copy.
	catchUpPoll = 10 * time.Millisecond
	mirrorPoll  = 200 * time.Millisecond
	// checkTimeout limits one check of the mirrors. removeTimeout limits their removal after a failed move.
	checkTimeout  = 10 * time.Second
	removeTimeout = 5 * time.Second
)

// NewMirrors returns the Mirrors for a guest's disks. fail is called with the error if the move cannot continue.
func NewMirrors(guest Source, disks []string, fail func(error)) *Mirrors {
	return &Mirrors{guest: guest, disks: disks, fail: fail}
}

// Connect creates a tunnel for each disk. conns[i] and raws[i] belong to disk i.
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

// Conns returns the disks' connections.
func (m *Mirrors) Conns() (list []link.Conn) {
	for _, t := range m.tunnels {
		list = append(list, t.conn)
	}
	return list
}

// Copy starts mirroring every disk and returns when all mirrors are in sync, which takes as long as the link needs to
// carry the disks' content. Copy calls check periodically and gives up if check returns an error.
func (m *Mirrors) Copy(ctx context.Context, check func() error) error {
	if err := m.guest.RemoveMirrors(ctx); err != nil { // a migration process that was killed may have left some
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

// serve accepts the hypervisor's connection for one disk and forwards it. If forwarding ends before the mirrors are
// finished, serve reports a broken link.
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

// Watch starts checking periodically that the disk mirrors work and that the guest is running. Without local disks, a
// move notices that another client has paused the guest because QEMU then finishes its migration stream. With local
// disks, QEMU waits for the mirrors to end first, so the stream does not reveal the pause.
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
	// Do not use the move's context, because cancelling it during a command would close the connection to QEMU's
	// monitor, which the move still needs.
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	if _, _, err := m.guest.InStep(ctx, m.disks); err != nil {
		return err
	}
	return m.guest.Running(ctx)
}

// StopWatching stops the checks that Watch started and waits for them to end.
func (m *Mirrors) StopWatching() {
	if w := m.watch; w != nil {
		close(w.enough)
		<-w.ended
		m.watch = nil
	}
}

// CatchUp waits until the mirrors have at most allowed bytes left to send, so that the guest can be stopped. It also
// ends the checks of Watch, which would mistake the move's own stop of the guest for an outside pause.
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
			err = fmt.Errorf("the guest writes to its disks faster than the link can carry: "+
				"%d KiB are left, %d KiB fit the budget", left>>10, allowed>>10)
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
		return errors.New("the mirror of a disk is no longer in sync")
	}
	m.finished.Store(true)
	return m.guest.FinishMirrors(ctx, m.disks)
}

// Cut closes the connections to the destination's disks immediately. This unblocks a hypervisor that is waiting on one
// of them and would otherwise not accept commands.
func (m *Mirrors) Cut() {
	m.finished.Store(true)
	for _, t := range m.tunnels {
		t.cut()
	}
}

// Remove deletes the mirrors that a failed move left in the hypervisor. The guest keeps running. If the removal fails,
// the next move removes them.
func (m *Mirrors) Remove() {
	if len(m.disks) == 0 {
		return
	}
	m.Cut()
	ctx, cancel := context.WithTimeout(context.Background(), removeTimeout)
	defer cancel()
	_ = m.guest.RemoveMirrors(ctx)
}
