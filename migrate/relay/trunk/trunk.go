package trunk

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/migrate/link"
)

// maxStreams is the maximum number of hypervisor connections that a relay forwards to its peer at a time. It allows 15
// migrations with 16 parallel (multifd) channels each.
const maxStreams = 256

// maxResets is the most stream resets that may be queued for the peer.
const maxResets = 4 * maxStreams

// giveUpAfter is how long a relay may be without any connection to its peer. After that it aborts the migrations that
// it carries, and the guests keep running at their source.
const giveUpAfter = 15 * time.Second

// trunk is the set of connections that one relay has made to its peer, with the streams that they carry. Connection 0
// carries only control frames, so that they never wait behind data.
type trunk struct {
	cfg    *Config
	name   string        // identifies this set of connections to the peer; unguessable
	accept func(*Stream) // handles streams that the peer opens; nil on the dialing side

	work         chan piece    // data for whichever connection is free
	controlReady chan struct{} // signals new entries in answers or resets
	closed       chan struct{}
	count        atomic.Int64 // the number of streams
	trip         atomic.Int64 // round trip of the control connection, in nanoseconds

	mu          sync.Mutex
	streams     map[uint32]*Stream
	last        uint32 // id of the newest stream
	answers     map[*Stream]bool
	resets      map[uint32]string
	live        int // the number of open connections
	data        map[link.Conn]bool
	giveUpTimer *time.Timer
	meter       link.Meter
}

func newTrunk(cfg *Config, accept func(*Stream)) *trunk {
	return &trunk{
		cfg:          cfg,
		name:         randomName(),
		accept:       accept,
		work:         make(chan piece),
		controlReady: make(chan struct{}, 1),
		closed:       make(chan struct{}),
		streams:      map[uint32]*Stream{},
		answers:      map[*Stream]bool{},
		resets:       map[uint32]string{},
		data:         map[link.Conn]bool{},
	}
}

// open opens a stream to a target at the peer's site.
func (t *trunk) open(to Target) (*Stream, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.live == 0 || t.isClosed() {
		return nil, fmt.Errorf("there is no connection to the peer %s", t.cfg.Peer)
	}
	if len(t.streams) >= maxStreams {
		return nil, fmt.Errorf("the relay already forwards the maximum of %d connections", maxStreams)
	}
	t.last++
	s := newStream(t, t.last, to)
	s.grant()
	t.streams[s.id] = s
	t.count.Store(int64(len(t.streams)))
	t.answers[s] = true
	t.wakeControl()
	return s, nil
}

func (t *trunk) roundTrip() time.Duration { return time.Duration(t.trip.Load()) }

// queueAck schedules an ACK with the stream's current state. The caller must not hold t.mu.
func (t *trunk) queueAck(s *Stream) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.answers[s] = true
	t.wakeControl()
}

func (t *trunk) wakeControl() {
	select {
	case t.controlReady <- struct{}{}:
	default:
	}
}

// reset ends a stream on both sides.
func (t *trunk) reset(s *Stream, why error) {
	s.fail(why)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.streams[s.id] != s {
		return
	}
	t.forget(s)
	t.resets[s.id] = why.Error()
	t.wakeControl()
}

func (t *trunk) forget(s *Stream) {
	delete(t.streams, s.id)
	t.count.Store(int64(len(t.streams)))
}

// resetAll fails all streams. It is called when the peer is unreachable or has restarted.
func (t *trunk) resetAll(why error) {
	t.mu.Lock()
	list := t.streams
	t.streams = map[uint32]*Stream{}
	t.count.Store(0)
	t.mu.Unlock()
	for _, s := range list {
		s.fail(why)
	}
}

// close shuts the trunk down permanently.
func (t *trunk) close(why error) {
	t.mu.Lock()
	if !t.isClosed() {
		close(t.closed)
	}
	t.mu.Unlock()
	t.resetAll(why)
}

// isClosed reports whether the trunk is closed. The caller must hold t.mu, so that no stream is added after close.
func (t *trunk) isClosed() bool {
	select {
	case <-t.closed:
		return true
	default:
		return false
	}
}

// connections returns the number of open connections.
func (t *trunk) connections() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.live
}

// joined counts a new connection to the peer. It cancels the timer that resets all streams if the relay stays
// disconnected (see parted).
func (t *trunk) joined() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.live++
	if t.giveUpTimer != nil {
		t.giveUpTimer.Stop()
	}
}

func (t *trunk) parted(lost func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.live--; t.live == 0 {
		t.giveUpTimer = time.AfterFunc(giveUpAfter, func() {
			t.mu.Lock()
			back := t.live > 0
			t.mu.Unlock()
			if !back {
				lost()
			}
		})
	}
}

// serve runs one connection, after its HELLO, until it breaks or the trunk is closed.
func (t *trunk) serve(c link.Conn, index int) error {
	broken := make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		ended <- t.readFrames(bufio.NewReaderSize(c, 32<<10))
		close(broken)
	}()
	stop := make(chan struct{})
	go func() { // Cut unblocks a writer that waits in the kernel
		t.watch(c, broken, stop)
		c.Cut()
	}()
	write := t.writeData
	if index == 0 {
		write = t.writeControl
	}
	err := write(c, broken)
	close(stop)
	return errors.Join(err, <-ended)
}

// revokeCheckInterval is how often an open connection checks whether the peer's certificate has been revoked.
const revokeCheckInterval = 2 * time.Second

// watch blocks until the connection should be closed: it broke, the trunk is closed, or the certificate is revoked.
func (t *trunk) watch(c link.Conn, broken, stop <-chan struct{}) {
	ticker := time.NewTicker(revokeCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-broken:
			return
		case <-t.closed:
			return
		case <-stop:
			return
		case <-ticker.C:
		}
		if t.cfg.Revoked == nil {
			continue
		}
		if serial := link.Serial(c.ConnectionState().PeerCertificates[0].SerialNumber); t.cfg.Revoked(serial) {
			t.cfg.Log.Warn("a connection of the peer is cut: its certificate is revoked", "peer", c.RemoteAddr(),
				"serial", serial)
			return
		}
	}
}

// dataConns returns the open data connections.
func (t *trunk) dataConns() []link.Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.data))
}

func (t *trunk) carries(c link.Conn, data bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if delete(t.data, c); data {
		t.data[c] = true
	}
}
