package replication

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/ha/replicated"
)

// A daemon that hangs keeps the lock and the connections of its mirrors, so StandIn could not answer QEMU. The mirror
// of an impatient instance therefore lends their descriptors to StandIn, again and again. If that stops, StandIn
// notifies the mirror, shuts the connections down, and answers under the mirror's lock. When the daemon continues, it
// replaces the mirror, as it does after a restart. The new mirror gets the lock only after StandIn has closed its
// descriptor.

const (
	// loanSocket is the name of the socket in an instance's directory on which its mirror lends the descriptors.
	loanSocket = "loan.sock"
	// loanInterval is the time between two messages on that socket.
	loanInterval = 100 * time.Millisecond
	// A daemon hangs if StandIn has missed hungAfter messages while a request of QEMU is unread, or idleHungAfter
	// messages otherwise. StandIn cannot see a request that the daemon has read already.
	hungAfter     = int(briefLimit / loanInterval)
	idleHungAfter = 20
)

var errHung = errors.New("the daemon has hung, and the holder has answered the guest's writes")

// lend offers the mirror's descriptors to StandIn until stop is called. It calls hung if StandIn has used them.
func (m *mirror) lend(hung func(error)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	socket := filepath.Join(m.dir, loanSocket)
	err := listen(ctx, &running, socket, func(c net.Conn) {
		if lendOn(ctx, c.(*net.UnixConn), m.lendable) {
			m.keeper.Log.Warn("restarting the mirror of a guest's disks", "guest", m.guest, "error", errHung)
			hung(errHung)
			<-ctx.Done() // StandIn answers until the mirror has ended
		}
		c.Close()
	})
	if err == nil {
		err = os.Chmod(socket, 0o600) // QEMU has no use for it
	}
	if err != nil {
		m.keeper.Log.Warn("the guest's writes will wait if the daemon hangs", "guest", m.guest, "error", err)
	}
	return func() { cancel(); running.Wait() }
}

// lendable returns the mirror's lock followed by the connections of its jobs, or nil unless the instance is impatient.
func (m *mirror) lendable() []syscall.Conn {
	if !m.impatient() {
		return nil
	}
	list := []syscall.Conn{m.lock}
	m.conns.Range(func(c, _ any) bool {
		list = append(list, c.(syscall.Conn))
		return true
	})
	return list
}

// lendOn sends the descriptors that lendable returns to the borrower at every loanInterval, until ctx or the connection
// ends. It reports whether the borrower has taken over.
func lendOn(ctx context.Context, borrower *net.UnixConn, lendable func() []syscall.Conn) (taken bool) {
	defer context.AfterFunc(ctx, func() { _ = borrower.SetDeadline(time.Now()) })() // fails only after Close
	for ctx.Err() == nil {
		var fds []int
		for _, c := range lendable() {
			fd, err := duplicate(c)
			if err != nil { // it has just been closed
				break
			}
			fds = append(fds, fd)
		}
		var rights []byte
		if len(fds) > 0 {
			rights = unix.UnixRights(fds...)
		}
		_, _, err := borrower.WriteMsgUnix([]byte{0}, rights, nil)
		closeAll(fds)
		if err == nil {
			err = borrower.SetReadDeadline(time.Now().Add(loanInterval))
		}
		if n, failed := borrower.Read(make([]byte, 1)); n > 0 || err != nil || !errors.Is(failed, os.ErrDeadlineExceeded) {
			return n > 0
		}
	}
	return false
}

// duplicate returns a new descriptor for c.
func duplicate(c syscall.Conn) (fd int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(closed, err)
}

func closeAll(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}

// loan is what StandIn has borrowed from a mirror.
type loan struct {
	lender *net.UnixConn // nil if there was no mirror
	fds    []int         // the lock, and then the connections of the jobs; nil if nothing is lent
}

// borrow returns when the mirror in an instance's directory has ended or hangs, or when ctx ends.
func borrow(ctx context.Context, dir string) *loan {
	l := &loan{}
	// An error means that no mirror listens.
	l.lender, _ = net.DialUnix("unix", nil, &net.UnixAddr{Name: filepath.Join(dir, loanSocket), Net: "unix"})
	// Counting the missed messages, and not the time, keeps a stall of the whole host from looking like a hang.
	for missed := 0; l.lender != nil && ctx.Err() == nil; {
		switch err := l.receive(); {
		case err == nil:
			missed = 0
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return l
		case len(l.fds) > 0:
			if missed++; missed >= idleHungAfter || missed >= hungAfter && l.hasUnread() {
				if _, err := l.lender.Write([]byte{0}); err == nil {
					return l
				}
			}
		}
	}
	l.close()
	return l
}

// receive waits for the lender's next message for one loanInterval, and replaces the descriptors.
func (l *loan) receive() error {
	if err := l.lender.SetReadDeadline(time.Now().Add(loanInterval)); err != nil {
		return err
	}
	rights := make([]byte, unix.CmsgSpace(4*(1+replicated.MaxDisks)))
	_, n, _, _, err := l.lender.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return err
	}
	closeAll(l.fds)
	l.fds = nil
	messages, err := unix.ParseSocketControlMessage(rights[:n])
	if len(messages) > 0 {
		l.fds, err = unix.ParseUnixRights(&messages[0])
	}
	return err
}

// connections returns the descriptors of the jobs' connections.
func (l *loan) connections() []int { return l.fds[min(1, len(l.fds)):] }

// hasUnread reports whether QEMU has sent a request that the daemon has not read.
func (l *loan) hasUnread() bool {
	for _, fd := range l.connections() {
		if n, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err == nil && n > 0 {
			return true
		}
	}
	return false
}

// takeOver makes QEMU connect again, and returns when the lender's mirror or ctx has ended.
func (l *loan) takeOver(ctx context.Context) {
	for _, fd := range l.connections() {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR) // QEMU may have closed the connection already
	}
	for len(l.fds) > 0 && ctx.Err() == nil && l.lender.SetReadDeadline(time.Now().Add(loanInterval)) == nil {
		// Read discards the descriptors of a message.
		if _, err := l.lender.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// close returns everything that was borrowed.
func (l *loan) close() {
	if closeAll(l.fds); l.lender != nil {
		l.lender.Close()
	}
	*l = loan{}
}

// isComplete reports whether the replica has every write that the guest has completed. Unlike the field complete, it is
// also right in the moment between a hang and the end of the mirror.
func (m *mirror) isComplete() bool {
	_, err := os.Lstat(filepath.Join(m.dir, completeFile))
	return err == nil && m.complete.Load()
}
