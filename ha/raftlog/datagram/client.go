package datagram

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// handshakePause is the minimum time between two handshakes with one host. The pause is also at least as long as the
// previous handshake took, so that a slow host spends at most half its time on them.
const handshakePause = 200 * time.Millisecond

// ErrSilent means that the peer has not answered over any path.
var ErrSilent = errors.New("no answer in time")

// Peer describes how a Client reaches a host.
type Peer struct {
	// Addresses has one UDP address ("ip:port") for each path.
	Addresses []string
	// Reserves is the number of addresses, at the end of Addresses, that are used only while the others do not answer.
	Reserves int
	// Handshake authenticates the host and agrees on a new Secret with it. It must have its own timeout. It is called
	// only after the host has answered that it does not know the session, and never concurrently.
	Handshake func(context.Context) (Secret, error)
	// Dial returns a socket whose Write never blocks. Nil means UDP.
	Dial func(address string) (net.Conn, error)
}

// Timing is the schedule of one call.
type Timing struct {
	// Resend is the interval at which the request is repeated. It must be positive.
	Resend time.Duration
	// Silence is how long the call waits without any sign that the peer is working on the request.
	Silence time.Duration
}

// Client sends requests to one host. It is safe for concurrent use.
type Client struct {
	peer  Peer
	paths []*path
	ctx   context.Context // cancelled by Close
	end   context.CancelFunc

	mu            sync.Mutex
	keys          *keys // nil before the first handshake
	lastID        uint64
	calls         map[uint64]*call
	onReserve     bool // the last response arrived over a reserve path first
	shaking       bool
	nextHandshake time.Time
}

// call is a request that waits for its response. Client.mu guards its fields.
type call struct {
	id       uint64
	request  []byte
	keys     *keys // the session in which packets were sealed
	packets  [][]byte
	seen     time.Time // the start of the call, or the peer's last sign of work
	unknown  bool      // the peer has answered that it does not know the session
	refused  map[*path]bool
	response assembly
	done     chan result // has room for the only result
}

type result struct {
	response []byte
	err      error
}

// NewClient returns a Client for the peer. It sends nothing before the first call.
func NewClient(peer Peer) *Client {
	if peer.Dial == nil {
		peer.Dial = dialUDP
	}
	c := &Client{peer: peer, calls: map[uint64]*call{}}
	c.ctx, c.end = context.WithCancel(context.Background())
	for i, address := range peer.Addresses {
		c.paths = append(c.paths, &path{client: c, address: address, reserve: i >= len(peer.Addresses)-peer.Reserves})
	}
	return c
}

// Addresses returns Peer.Addresses.
func (c *Client) Addresses() []string { return c.peer.Addresses }

// probe names a session that no host knows, so a live host answers it.
var probe = [][]byte{make([]byte, clearSize)}

// Probe returns when each address that is not a reserve last answered, or the zero time. It sends a packet to each such
// address that has been silent for the given time, and does not wait for the answer. It needs no session.
func (c *Client) Probe(silence time.Duration) map[string]time.Time {
	answered := map[string]time.Time{}
	for _, p := range c.paths {
		if p.reserve {
			continue
		}
		if answered[p.address] = p.lastAnswer(); time.Since(answered[p.address]) >= silence {
			p.send(probe)
		}
	}
	return answered
}

// Close ends the session and all calls.
func (c *Client) Close() {
	c.end()
	for _, p := range c.paths {
		p.close()
	}
}

// Call sends a request and returns the first response. It fails early if the port is closed on all paths, or if a
// handshake fails.
func (c *Client) Call(ctx context.Context, request []byte, t Timing) ([]byte, error) {
	if len(request) > MaxMessage {
		return nil, fmt.Errorf("the request has %d bytes, want at most %d", len(request), MaxMessage)
	}
	c.mu.Lock()
	c.lastID++
	k := &call{id: c.lastID, request: request, seen: time.Now(), done: make(chan result, 1)}
	c.calls[k.id] = k
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.calls, k.id)
	}()
	resend := time.NewTicker(t.Resend)
	defer resend.Stop()
	// Count the attempts too, so that a stall of this process is not mistaken for silence of the peer.
	for attempts, seen := 0, (time.Time{}); ; attempts++ {
		at := c.lastSeen(k)
		if at != seen {
			attempts, seen = 0, at
		}
		c.send(k, attempts > 0)
		select {
		case r := <-k.done:
			return r.response, r.err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-c.ctx.Done():
			return nil, net.ErrClosed
		case <-resend.C:
		}
		if attempts > 0 && len(k.done) == 0 && time.Since(seen) >= t.Silence {
			return nil, c.silence()
		}
	}
}

// silence returns ErrSilent with the last error of each path.
func (c *Client) silence() error {
	var list []string
	for _, p := range c.paths {
		list = append(list, p.describe())
	}
	return fmt.Errorf("%w over UDP from %s", ErrSilent, strings.Join(list, " or "))
}

// send makes one attempt. late means that the previous attempt had no answer.
func (c *Client) send(k *call, late bool) {
	c.mu.Lock()
	if k.keys != c.keys {
		oldest := k.id
		for id := range c.calls {
			oldest = min(oldest, id)
		}
		k.keys, k.packets, k.response, k.unknown = c.keys, c.keys.split(k.id, oldest, k.request), nil, false
	}
	packets := k.packets
	if k.keys == nil {
		packets = probe
	}
	// Start the handshake only now that the call is still unanswered. The answer "unknown session" may be forged, or
	// come from another machine.
	if k.unknown {
		c.startHandshake()
	}
	reserves := late || c.onReserve
	c.mu.Unlock()
	for _, p := range c.paths {
		if reserves || !p.reserve {
			p.send(packets)
		}
	}
}

func (c *Client) lastSeen(k *call) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return k.seen
}

// startHandshake starts a handshake, unless one is running or has just ended. The handshake outlives the calls that
// wait for it, so that its cost is not paid again. c.mu must be held.
func (c *Client) startHandshake() {
	if c.shaking || time.Now().Before(c.nextHandshake) {
		return
	}
	c.shaking = true
	go func() {
		began := time.Now()
		secret, err := c.peer.Handshake(c.ctx)
		c.mu.Lock()
		c.shaking, c.nextHandshake = false, time.Now().Add(max(handshakePause, time.Since(began)))
		if err == nil {
			c.keys = newKeys(secret, true)
		}
		var waiting []*call
		for _, k := range c.calls {
			if err == nil {
				k.seen, waiting = time.Now(), append(waiting, k)
			} else if k.unknown {
				c.finish(k, result{err: err})
			}
		}
		c.mu.Unlock()
		for _, k := range waiting {
			c.send(k, false)
		}
	}()
}

// finish delivers the result of a call. c.mu must be held.
func (c *Client) finish(k *call, r result) {
	if c.calls[k.id] == k {
		delete(c.calls, k.id)
		k.done <- r
	}
}

// receive processes a packet from the peer, and reports whether it was authentic.
func (c *Client) receive(from *path, b []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(b) == idSize {
		c.sessionUnknown(sessionID(b))
		return false
	}
	if c.keys == nil {
		return false
	}
	p, ok := c.keys.open(b)
	k := c.calls[p.id]
	if !ok || k == nil || k.keys != c.keys {
		return ok
	}
	// The server has the whole request, so its first part is enough to ask for the response again.
	k.seen, k.unknown, k.packets = time.Now(), false, k.packets[:1]
	if p.kind == kindPart {
		if response, complete := k.response.add(p); complete {
			c.onReserve = from.reserve
			c.finish(k, result{response: response})
		}
	}
	return true
}

func (c *Client) sessionUnknown(id sessionID) {
	for _, k := range c.calls {
		switch {
		case k.keys != c.keys:
		case k.keys == nil:
			k.unknown, k.seen = true, time.Now()
			c.startHandshake()
		case k.keys.id == id:
			k.unknown, k.seen = true, time.Now()
		}
	}
}

// portClosed records that nothing listens at the end of a path. It ends the calls for which that is so on all paths.
func (c *Client) portClosed(p *path, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.calls {
		if k.refused == nil {
			k.refused = map[*path]bool{}
		}
		k.refused[p] = true
		if !slices.ContainsFunc(c.paths, func(p *path) bool { return !k.refused[p] }) {
			c.finish(k, result{err: err})
		}
	}
}
