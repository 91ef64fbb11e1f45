package disks

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"bumpless/migrate/link"

	"golang.org/x/sys/unix"
)

// stallTimeout is how long a disk mirror waits for an NBD reply before the move is aborted. The wait must be limited
// because it can block QEMU's block layer too, for example during a disk reset.
const stallTimeout = 5 * time.Second

// tunnel forwards one disk's NBD traffic between the local hypervisor and the migration process on the other host.
type tunnel struct {
	conn link.Conn
	// sent and received are the times of the last byte from the hypervisor and from the peer, in ns after made.
	made           time.Time
	sent, received atomic.Int64
}

func newTunnel(conn link.Conn, raw *net.TCPConn) (*tunnel, error) {
	t := &tunnel{conn: conn, made: time.Now()}
	c, err := raw.SyscallConn()
	if err == nil {
		// Also time out if the peer host is dead and does not acknowledge data.
		var opt error
		err = c.Control(func(fd uintptr) {
			opt = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(stallTimeout.Milliseconds()))
		})
		err = errors.Join(err, opt)
	}
	if err != nil {
		return nil, fmt.Errorf("set the timeout of a disk's connection: %w", err)
	}
	return t, nil
}

// cut closes the tunnel immediately, which also closes the hypervisor's connection.
func (t *tunnel) cut() { t.conn.Cut() }

var errStalled = fmt.Errorf("no answer for %v", stallTimeout)

// forward copies bytes both ways until one side ends.
func (t *tunnel) forward(local net.Conn) error {
	ended := make(chan error, 2)
	go func() { ended <- pass(t.conn, local, t.made, &t.sent) }()
	go func() { ended <- pass(local, t.conn, t.made, &t.received) }()
	err := <-ended
	local.Close()
	t.cut()
	<-ended
	return err
}

// forwardRequests is like forward, for the side where the hypervisor is the NBD client. It also ends when a request
// gets no reply within stallTimeout. The server's greeting counts as a reply.
func (t *tunnel) forwardRequests(local net.Conn) error {
	t.sent.Store(int64(time.Since(t.made)))
	stalled, done := make(chan error, 1), make(chan struct{})
	go func() {
		err := t.watch(done)
		if err != nil {
			t.cut()
		}
		stalled <- err
	}()
	err := t.forward(local)
	close(done)
	if stall := <-stalled; stall != nil {
		return stall
	}
	return err
}

// watch returns errStalled if data was sent and nothing has been received for stallTimeout afterwards.
func (t *tunnel) watch(done <-chan struct{}) error {
	ticker := time.NewTicker(stallTimeout / 10)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return nil
		case <-ticker.C:
			sent, now := time.Duration(t.sent.Load()), time.Since(t.made)
			if int64(sent) > t.received.Load() && now-sent > stallTimeout {
				return errStalled
			}
		}
	}
}

// pass copies bytes until an error occurs, and stores the time of each read in came.
func pass(to io.Writer, from io.Reader, since time.Time, came *atomic.Int64) error {
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			came.Store(int64(time.Since(since)))
			if _, err := to.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
	}
}
