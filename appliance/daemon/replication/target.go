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

// waits are bounds of the time for which the guest's writes, or a copy that is being made, wait
// for another host.
type waits struct {
	open   time.Duration // for a connection
	answer time.Duration // for one answer
	lost   time.Duration // in all, before the other host is given up
}

var (
	// bound: the guest waits. The other host's daemon may be restarted meanwhile, and a LAN be
	// given up for the other one.
	bound = waits{open: 2 * time.Second, answer: 3 * time.Second, lost: 4 * time.Second}
	// copying: nobody waits.
	copying = waits{open: 15 * time.Second, answer: 15 * time.Second, lost: 2 * time.Minute}
)

// retryPause between two attempts to connect.
const retryPause = 50 * time.Millisecond

// target is what a disk's mirror writes to: a socket that always answers in the end.
type target struct {
	listener net.Listener
	size     uint64
	// open the other host's copy at a stage, see api.DiskRequest.
	open func(ctx context.Context, stage string) (rpc.ByteStream, error)
	// broken is told that the other host is lost.
	broken func(error)

	bound    atomic.Bool // the guest's writes wait for answers
	dropping atomic.Bool // writes are answered, and go nowhere
	ended    atomic.Bool // nothing is answered any more
	mu       sync.Mutex
	stage    string
	ready    rpc.ByteStream // opened before QEMU asks for it
	current  io.Closer
	lost     time.Time // since when there is no connection that lasts; only answer uses it
}

func (t *target) waits() waits {
	if t.bound.Load() {
		return bound
	}
	return copying
}

// serve QEMU's connections, of which there is one at a time.
func (t *target) serve() {
	for {
		qemu, err := t.listener.Accept()
		if err != nil {
			return
		}
		t.answer(qemu)
		_ = qemu.Close() // it may have ended
	}
}

// answer one connection of QEMU's. When it ends QEMU makes another one, and repeats what was not
// answered.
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
		if time.Since(t.lost) > t.waits().lost {
			t.broken(err)
		}
		time.Sleep(retryPause)
	}
	_ = nbd.Discard(qemu, t.size) // it ends with QEMU's connection
}

// prepare a connection for QEMU's first one: the guest stands still while QEMU makes that.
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
	ctx, cancel := context.WithTimeout(context.Background(), t.waits().open)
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
	if t.dropping.Load() || t.ended.Load() { // since before it could be cut
		_ = remote.Close()
	}
	began := time.Now()
	waited := forward(qemu, remote, t.waits().answer)
	if time.Since(began) > t.waits().lost {
		t.lost = time.Time{}
	}
	if t.lost.IsZero() {
		t.lost = time.Now().Add(-waited)
	}
}

// drop what QEMU writes from now on. The log must have been told.
func (t *target) drop() {
	t.dropping.Store(true)
	t.cut()
}

// end: QEMU is answered no more.
func (t *target) end() {
	t.ended.Store(true)
	_ = t.listener.Close() // nobody connects to it any more
	t.cut()
}

func (t *target) cut() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range []io.Closer{t.current, t.ready.ReadWriteCloser} {
		if c != nil {
			_ = c.Close() // it may have ended
		}
	}
	t.ready = rpc.ByteStream{}
}
