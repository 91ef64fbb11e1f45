package replication

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/migrate/nbd"
)

// timeouts holds the timeouts for the host that stores a replica.
type timeouts struct {
	open   time.Duration // for connecting
	answer time.Duration // for one response
	lost   time.Duration // total time before the other host counts as lost
}

var (
	// syncTimeouts applies to synchronous replication, in which the guest waits. It leaves time for a restart of the
	// other host's daemon or a switch to the other LAN.
	syncTimeouts = timeouts{open: 2 * time.Second, answer: 3 * time.Second, lost: 4 * time.Second}
	// copyTimeouts applies during the initial copy, in which the guest does not wait.
	copyTimeouts = timeouts{open: 15 * time.Second, answer: 15 * time.Second, lost: 2 * time.Minute}
)

// retryPause is the delay between two connection attempts.
const retryPause = 50 * time.Millisecond

// target is the local NBD socket to which QEMU's mirror job writes a disk's data. It forwards the data to the replica's
// host, and eventually answers every request even if that host is lost.
type target struct {
	listener net.Listener
	size     uint64
	// open connects to the replica on the other host. See api.DiskRequest for the stages.
	open func(ctx context.Context, stage string) (rpc.ByteStream, error)
	// broken is called when the other host is lost.
	broken func(error)

	bound    atomic.Bool // replication is synchronous, so the guest's writes wait
	dropping atomic.Bool // writes are acknowledged and discarded
	ended    atomic.Bool // the target is closed and no longer responds
	mu       sync.Mutex
	stage    string
	ready    rpc.ByteStream // a connection opened in advance for QEMU
	current  io.Closer
	lost     time.Time // start of the current outage; used only by answer
}

func (t *target) timeouts() timeouts {
	if t.bound.Load() {
		return syncTimeouts
	}
	return copyTimeouts
}

// serve accepts QEMU's connections and handles them one at a time.
func (t *target) serve() {
	for {
		qemu, err := t.listener.Accept()
		if err != nil {
			return
		}
		t.answer(qemu)
		_ = qemu.Close() // may be closed already
	}
}

// answer serves one connection from QEMU. If it breaks, QEMU reconnects and repeats its unanswered requests.
func (t *target) answer(qemu net.Conn) {
	for !t.dropping.Load() {
		if t.ended.Load() {
			return
		}
		remote, err := t.connect()
		if err == nil {
			t.pass(qemu, remote)
			return
		}
		if t.lost.IsZero() {
			t.lost = time.Now()
		}
		if time.Since(t.lost) > t.timeouts().lost {
			t.broken(err)
		}
		time.Sleep(retryPause)
	}
	_ = nbd.Discard(qemu, t.size) // returns when QEMU closes the connection
}

// prepare connects to the other host in advance, because the guest is stalled while QEMU first connects.
func (t *target) prepare() error {
	remote, err := t.connect()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ready = remote
	return err
}

func (t *target) takeReady() (rpc.ByteStream, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.ready
	t.ready = rpc.ByteStream{}
	return s, s.ReadWriteCloser != nil
}

func (t *target) connect() (rpc.ByteStream, error) {
	if s, is := t.takeReady(); is {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), t.timeouts().open)
	defer cancel()
	stage := t.at()
	remote, err := t.open(ctx, stage)
	if err == nil && stage == api.DiskBegin {
		t.enter(api.DiskContinue)
	}
	return remote, err
}

func (t *target) at() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stage
}

func (t *target) enter(stage string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stage = stage
}

func (t *target) pass(qemu net.Conn, remote rpc.ByteStream) {
	t.mu.Lock()
	t.current = remote
	t.mu.Unlock()
	if t.dropping.Load() || t.ended.Load() { // drop or end ran before t.current was set
		_ = remote.Close()
	}
	began := time.Now()
	waited := forward(qemu, remote, t.timeouts().answer)
	if time.Since(began) > t.timeouts().lost {
		t.lost = time.Time{}
	}
	if t.lost.IsZero() {
		t.lost = time.Now().Add(-waited)
	}
}

// drop discards all further writes from QEMU. The replica must already be marked out of sync in the cluster state.
func (t *target) drop() {
	t.dropping.Store(true)
	t.cut()
}

// end closes the target, which then no longer responds to QEMU.
func (t *target) end() {
	t.ended.Store(true)
	_ = t.listener.Close() // no further connections are needed
	t.cut()
}

func (t *target) cut() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range []io.Closer{t.current, t.ready.ReadWriteCloser} {
		if c != nil {
			_ = c.Close() // may be closed already
		}
	}
	t.ready = rpc.ByteStream{}
}
