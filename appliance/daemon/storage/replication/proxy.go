package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/migrate/nbd"
)

const (
	// writeLimit is how long a guest's write waits for the replica. It leaves time for a restart of the other host's
	// daemon, or for a switch to the other LAN.
	writeLimit = 4 * time.Second
	// briefLimit is how long the write of an impatient instance waits, in addition to the time that the writes in
	// progress take at slowRate, in bytes per second. Without that time, a slow LAN could never resynchronise a replica.
	briefLimit = 400 * time.Millisecond
	slowRate   = 2 << 20
	// qemuWindow is the number of requests that QEMU sends at a time (MAX_NBD_REQUESTS). Further writes wait in QEMU.
	qemuWindow = 16
	// slowWrite is the latency above which a full window counts as a backlog, and backlogGap is how soon after such a
	// write QEMU sends the next waiting write.
	slowWrite  = writeLimit / 16
	backlogGap = 50 * time.Millisecond
)

// mode is what a proxy does with a write.
type mode int

const (
	// forwarding answers a write when the replica has it, and never otherwise.
	forwarding mode = iota
	// refusing returns an error, so that QEMU records the block and acknowledges the write to the guest.
	refusing
	// discarding accepts a write and drops it, so that QEMU forgets a recorded block.
	discarding
)

// proxy is the NBD server to which the mirror jobs of one instance write. It is safe for concurrent use.
type proxy struct {
	limit   atomic.Int64 // the current writeLimit, in nanoseconds
	waiting atomic.Int32 // number of writes in progress
	bytes   atomic.Int64 // size of their data
	// impatient reports whether briefLimit applies. It is called only for a write that has waited for so long.
	impatient func() bool

	mu      sync.Mutex
	mode    mode
	link    *nbd.Client   // nil while there is none
	lose    func(error)   // called when a write has failed or is late
	ended   chan struct{} // closed when the mode is set
	changed chan struct{} // closed when the mode or the link is set
	// pending counts the writes in progress that have arrived since the last call of settle.
	pending *sync.WaitGroup
	// fullAt is when QEMU last had a full window. slowAt is when the last write of a backlog was answered, and
	// backlogAt is when that backlog began.
	fullAt, slowAt, backlogAt time.Time
	// watched holds blocks that are removed when the guest writes to them. It has no length.
	watched map[extent]bool
}

func newProxy() *proxy {
	p := &proxy{mode: refusing, ended: make(chan struct{}), changed: make(chan struct{}), pending: &sync.WaitGroup{}}
	p.limit.Store(int64(writeLimit))
	p.impatient = func() bool { return false }
	return p
}

// set changes the mode and forgets the link. lose is needed for forwarding.
func (p *proxy) set(m mode, lose func(error)) {
	p.change(func() {
		close(p.ended)
		p.mode, p.lose, p.link, p.slowAt, p.ended = m, lose, nil, time.Time{}, make(chan struct{})
	})
}

// use sets the link to the replica. Writes that a previous link has left unanswered are repeated on it.
func (p *proxy) use(link *nbd.Client) { p.change(func() { p.link = link }) }

func (p *proxy) change(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
	close(p.changed)
	p.changed = make(chan struct{})
}

// serve answers one connection of the job of a disk with size bytes, until it or ctx ends. It returns nil if QEMU has
// ended the connection in order.
func (p *proxy) serve(ctx context.Context, conn net.Conn, disk int, size uint64) error {
	return serveJob(ctx, conn, size, func(ctx context.Context, r nbd.Request) error {
		e := extent{disk, r.Offset, uint64(r.Length)}
		forward := e.request(r.Command)
		forward.Data = r.Data
		return p.write(ctx, forward)
	})
}

// serveJob answers one connection of a mirror job, and passes each change of the disk to write. The context of write
// ends with the connection.
func serveJob(ctx context.Context, conn net.Conn, size uint64, write func(context.Context, nbd.Request) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // may be closed already
	if err := nbd.Greet(conn, size); err != nil {
		return err
	}
	return nbd.Serve(notifyingStream{conn, cancel}, func(r nbd.Request) ([]byte, error) {
		switch {
		case r.Command == nbd.Flush: // the replica's host answers a write only when it is on the medium
			return nil, nil
		case r.Command != nbd.Write && r.Command != nbd.WriteZeroes && r.Command != nbd.Trim,
			r.Offset > size || uint64(r.Length) > size-r.Offset:
			return nil, errors.New("invalid request") // an Errno would let a write bypass the replica
		}
		return nil, write(ctx, r)
	})
}

// notifyingStream is a stream that calls closed when it is closed.
type notifyingStream struct {
	io.ReadWriteCloser
	closed func()
}

func (c notifyingStream) Close() error {
	c.closed()
	return c.ReadWriteCloser.Close()
}

// write handles one change of a disk. It returns an Errno only in the mode refusing.
func (p *proxy) write(ctx context.Context, r nbd.Request) error {
	p.mu.Lock()
	pending := p.pending
	pending.Add(1)
	p.mu.Unlock()
	defer pending.Done()
	arrived := time.Now()
	since := p.arrive(arrived, extentOf(r))
	defer p.leave(arrived, since, extentOf(r))
	limit := time.Duration(p.limit.Load())
	brief := briefLimit + time.Duration(p.bytes.Add(int64(len(r.Data))))*time.Second/slowRate
	defer p.bytes.Add(-int64(len(r.Data)))
	for {
		p.mu.Lock()
		mode, lose, ended := p.mode, p.lose, p.ended
		p.mu.Unlock()
		switch mode {
		case refusing:
			return nbd.ErrIO
		case discarding:
			return nil
		}
		bounded, cancel := context.WithDeadline(ctx, since.Add(limit))
		late := time.AfterFunc(brief-time.Since(arrived), func() {
			if p.impatient() {
				lose(errLate)
			}
		})
		_, err := p.send(bounded, r)
		late.Stop()
		cancel()
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errNotForwarding):
			continue
		case isErrno(err):
			lose(replicaError(err))
		default:
			lose(fmt.Errorf("the replica has not answered a write within %v", limit))
		}
		select { // the write waits until it may bypass the replica
		case <-ctx.Done():
			return ctx.Err()
		case <-ended:
		}
	}
}

// replicaError describes an Errno of the replica's host.
func replicaError(err error) error {
	if errors.Is(err, nbd.ErrShutdown) {
		return errors.New("another program has deleted, replaced or modified the replica's image")
	}
	return fmt.Errorf("the replica cannot be written: %w", err)
}

var (
	errNotForwarding = errors.New("the replica is not in sync")
	errLate          = fmt.Errorf("the replica has not answered a write within %v", briefLimit)
)

// send sends a request over the current link, and repeats it on the next one if the link ends.
func (p *proxy) send(ctx context.Context, r nbd.Request) ([]byte, error) {
	for {
		p.mu.Lock()
		mode, link, changed := p.mode, p.link, p.changed
		p.mu.Unlock()
		if mode != forwarding {
			return nil, errNotForwarding
		}
		if link != nil {
			if data, err := link.Do(ctx, r); err == nil || isErrno(err) {
				return data, err
			}
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-changed:
		}
	}
}

// arrive returns the time since which a write that arrives now may have been waiting. QEMU does not report how long a
// write has waited for a place in its window, so a write that continues a backlog counts from the backlog's start.
func (p *proxy) arrive(now time.Time, e extent) (since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting.Add(1) >= qemuWindow || e.length == nbd.MaxData { // QEMU sends the parts of a write one by one
		p.fullAt = now
	}
	p.unwatch(e)
	if now.Sub(p.slowAt) < backlogGap {
		return p.backlogAt
	}
	return now
}

func (p *proxy) leave(arrived, since time.Time, e extent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting.Add(-1)
	p.unwatch(e)
	if now := time.Now(); p.mode == forwarding && now.Sub(arrived) > slowWrite && !p.fullAt.Before(arrived) {
		p.slowAt, p.backlogAt = now, since
	}
}

// watch starts to watch blocks, and returns a function that ends that and returns the blocks that were not written.
func (p *proxy) watch(blocks []extent) (unwritten func() map[extent]bool) {
	watched := map[extent]bool{}
	for _, b := range blocks {
		watched[extent{disk: b.disk, offset: b.offset}] = true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watched = watched
	return func() map[extent]bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.watched = nil
		return watched
	}
}

// unwatch removes the blocks of e from p.watched. p.mu must be held.
func (p *proxy) unwatch(e extent) {
	for at := e.offset &^ (blockBytes - 1); len(p.watched) > 0 && at < e.offset+e.length; at += blockBytes {
		delete(p.watched, extent{disk: e.disk, offset: at})
	}
}
