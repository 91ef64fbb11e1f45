package raftlog

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// layer implements raft.StreamLayer, the network connections of one Raft instance. After Close, that instance cannot
// send anything to other hosts, even if it is still running.
type layer struct {
	stream    *stream
	self      store.Member
	accepted  chan net.Conn
	term      func() uint64   // returns the replica's term, or 0 once it has failed; set before attach
	rpcs      chan raft.RPC   // the requests for Raft's main goroutine
	heartbeat func(raft.RPC)  // Raft's handler of heartbeats; set before attach
	ctx       context.Context // cancelled by Close
	end       context.CancelFunc

	mu     sync.Mutex
	closed bool
	conns  map[*peerConn]bool
}

func newLayer(s *stream, self store.Member) *layer {
	ctx, end := context.WithCancel(context.Background())
	return &layer{
		stream:   s,
		self:     self,
		accepted: make(chan net.Conn),
		rpcs:     make(chan raft.RPC),
		ctx:      ctx,
		end:      end,
		conns:    map[*peerConn]bool{},
	}
}

// deliver passes an incoming connection to Raft through Accept.
func (l *layer) deliver(conn net.Conn) {
	c := l.track(conn, "", 0)
	if c == nil {
		return
	}
	select {
	case l.accepted <- c:
	case <-l.ctx.Done(): // Close has already closed c
	}
}

// track registers conn so that Close can close it. If the layer is already closed, it closes conn and returns nil.
func (l *layer) track(conn net.Conn, peer string, lan int) *peerConn {
	c := &peerConn{Conn: conn, layer: l, peer: peer, lan: lan}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		closeNow(conn)
		return nil
	}
	l.conns[c] = true
	return c
}

// Accept returns the next incoming connection for Raft RPCs.
func (l *layer) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Addr returns the member ID. Peers resolve it to network addresses when they dial.
func (l *layer) Addr() net.Addr { return memberAddr(l.self) }

type memberAddr store.Member

func (memberAddr) Network() string  { return "bumpless" }
func (a memberAddr) String() string { return string(a) }

// Dial connects to the member over the first LAN that responds.
func (l *layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	p, err := l.stream.peer(store.Member(address).Name())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, lan, err := l.stream.dial(ctx, p, kindRaft, string(address))
	if err != nil {
		return nil, err
	}
	if c := l.track(conn, p.ID, lan); c != nil {
		return c, nil
	}
	return nil, net.ErrClosed
}

// Close closes all connections immediately and rejects new ones.
func (l *layer) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	l.end()
	for c := range l.conns {
		closeNow(c.Conn)
	}
	clear(l.conns)
	return nil
}

// closeConns closes all connections. Raft then opens new ones.
func (l *layer) closeConns() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		closeNow(c.Conn)
	}
}

// lanDied closes all connections to the peer over the given LAN and makes new connections try the other LAN first. Raft
// pools several connections and would otherwise wait for each of them to time out.
func (l *layer) lanDied(peer string, lan int) {
	l.stream.prefer(peer, lan+1)
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		if c.peer == peer && c.lan == lan {
			closeNow(c.Conn)
		}
	}
}

// peerConn is a connection that raft uses. Raft sets a deadline for every exchange.
type peerConn struct {
	net.Conn
	layer *layer
	peer  string // name of the dialled host; "" for an incoming connection
	lan   int
}

func (c *peerConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	return n, c.checkTimeout(err)
}

func (c *peerConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.checkTimeout(err)
}

func (c *peerConn) checkTimeout(err error) error {
	if c.peer != "" && errors.Is(err, os.ErrDeadlineExceeded) {
		c.layer.lanDied(c.peer, c.lan)
	}
	return err
}

func (c *peerConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.conns, c)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}
