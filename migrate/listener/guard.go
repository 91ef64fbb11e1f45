// Package listener accepts TCP connections on ports that strangers can reach. The Raft port, the API, the destination
// of a move and the relay all use it.
//
// A connection waits until its peer has authenticated. The number of waiting connections is limited, for each source
// address and in all. A newcomer is never turned away: it evicts the longest waiter of the busiest source in the
// busiest network. A real peer authenticates within a few round trips, so idle or slow connections cannot lock it out.
package listener

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// maxWaiting and maxWaitingPerSource limit the connections that are not authenticated yet. A relay opens 65
	// connections at once.
	maxWaiting          = 96
	maxWaitingPerSource = 72
	// maxHandshakeBytes limits what is read from a waiting connection, and so its memory. TLS would buffer 256 KiB.
	maxHandshakeBytes = 32 << 10
	// maxOpenPerSource limits the authenticated connections of one source address.
	maxOpenPerSource = 1024
	// maxKnown is the number of source addresses that are remembered to have authenticated.
	maxKnown = 64
	// acceptPause is the delay after Accept fails, for example because the process has too many open files.
	acceptPause = 50 * time.Millisecond
)

var (
	errEvicted = errors.New("too many connections are waiting to authenticate")
	errTooLong = fmt.Errorf("the peer has sent more than %d bytes without authenticating", maxHandshakeBytes)
	errTooMany = fmt.Errorf("its address has %d open connections already", maxOpenPerSource)
)

// Guard limits the connections of one port. It may serve several listeners, and must not be copied after its first use.
type Guard struct {
	// Report is called with refused connections: at once for the first few, and then at most once a minute.
	Report func(Refusals)

	refusals Counter

	mu      sync.Mutex
	waiting []*conn            // oldest first
	known   []netip.Addr       // sources that have authenticated, oldest first
	open    map[netip.Addr]int // number of authenticated connections by source
}

// Serve accepts connections until l is closed. It then closes the connections that are still waiting.
//
// It calls authenticate in a new goroutine for each connection. authenticate must set a deadline. If it succeeds, Serve
// calls the returned function, which owns the connection. Otherwise Serve closes the connection and counts a refusal.
func (g *Guard) Serve(l net.Listener, authenticate func(net.Conn) (serve func(), err error)) {
	for {
		raw, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			g.closeWaiting(l)
			return
		} else if err != nil {
			g.refuse(l.Addr(), err)
			time.Sleep(acceptPause)
			continue
		}
		c := &conn{Conn: raw, guard: g, listener: l, source: ip(raw.RemoteAddr()), network: ip(raw.LocalAddr())}
		c.unread.Store(maxHandshakeBytes)
		if evicted := g.enter(c); evicted != nil {
			evicted.Close()
			g.refuse(evicted.RemoteAddr(), errEvicted)
		}
		go func() {
			serve, err := authenticate(c)
			if err = g.leave(c, err); err == nil {
				serve()
				return
			}
			if c.Close(); !abandoned(err) {
				g.refuse(c.RemoteAddr(), err)
			}
		}()
	}
}

// abandoned reports whether err means only that one side has closed the connection. A client does that whenever
// another LAN answers first.
func abandoned(err error) bool {
	closed := []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed}
	return slices.ContainsFunc(closed, func(target error) bool { return errors.Is(err, target) })
}

func ip(a net.Addr) netip.Addr {
	tcp, _ := a.(*net.TCPAddr) // AddrPort accepts nil
	return tcp.AddrPort().Addr()
}

// enter adds c to the waiting connections. It returns the connection that has lost its place, or nil.
func (g *Guard) enter(c *conn) (evicted *conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	sources, networks := map[netip.Addr]int{}, map[netip.Addr]int{}
	for _, w := range g.waiting {
		sources[w.source]++
		networks[w.network]++
	}
	switch {
	case sources[c.source] >= maxWaitingPerSource:
		evicted = g.waiting[slices.IndexFunc(g.waiting, func(w *conn) bool { return w.source == c.source })]
	case len(g.waiting) >= maxWaiting:
		// Of several equal connections, MaxFunc returns the first.
		evicted = slices.MaxFunc(g.waiting, func(a, b *conn) int {
			return cmp.Or(a.stranger-b.stranger, networks[a.network]-networks[b.network],
				sources[a.source]-sources[b.source])
		})
	}
	if !slices.Contains(g.known, c.source) {
		c.stranger = 1
	}
	g.waiting = append(slices.DeleteFunc(g.waiting, func(w *conn) bool { return w == evicted }), c)
	return evicted
}

// leave ends the wait of c, whose authentication has returned err. It returns nil if c may be served.
func (g *Guard) leave(c *conn, err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.waiting, c)
	if i < 0 {
		return net.ErrClosed // it was evicted, which has been counted
	}
	if g.waiting = slices.Delete(g.waiting, i, i+1); err != nil {
		return err
	}
	if g.open[c.source] >= maxOpenPerSource {
		return errTooMany
	}
	if g.open == nil {
		g.open = map[netip.Addr]int{}
	}
	if !c.closed {
		g.open[c.source]++
		c.counted = true
	}
	c.unread.Store(unlimited)
	g.known = append(slices.DeleteFunc(g.known, func(a netip.Addr) bool { return a == c.source }), c.source)
	g.known = g.known[max(0, len(g.known)-maxKnown):]
	return nil
}

func (g *Guard) closeWaiting(l net.Listener) {
	g.mu.Lock()
	waiting := slices.Clone(g.waiting)
	g.mu.Unlock()
	for _, c := range waiting {
		if c.listener == l {
			c.Close()
		}
	}
}

// unlimited is the value of conn.unread after the authentication.
const unlimited = -1

// conn is a connection that a Guard has accepted.
type conn struct {
	net.Conn
	guard    *Guard
	listener net.Listener
	// source is the peer's address. network is the address that the peer has dialled.
	source, network netip.Addr
	unread          atomic.Int64 // how many more bytes may be read before the authentication

	// These fields are guarded by guard.mu.
	stranger        int // 1 if source had never authenticated when the connection arrived, otherwise 0
	counted, closed bool
}

func (c *conn) Read(b []byte) (int, error) {
	left := c.unread.Load()
	switch left {
	case unlimited:
		return c.Conn.Read(b)
	case 0:
		return 0, errTooLong
	}
	n, err := c.Conn.Read(b[:min(int64(len(b)), left)])
	c.unread.CompareAndSwap(left, left-int64(n))
	return n, err
}

func (c *conn) Close() error {
	g := c.guard
	g.mu.Lock()
	if c.counted {
		if g.open[c.source]--; g.open[c.source] == 0 {
			delete(g.open, c.source)
		}
	}
	c.counted, c.closed = false, true
	g.mu.Unlock()
	return c.Conn.Close()
}

// TCP returns the TCP connection below c, or nil if there is none. c may come from a Guard, which does not limit the
// bytes that are read from the result. The Guard counts c as open until c itself is closed.
func TCP(c net.Conn) *net.TCPConn {
	if guarded, ok := c.(*conn); ok {
		c = guarded.Conn
	}
	tcp, _ := c.(*net.TCPConn)
	return tcp
}
