package listener

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// port is a listener in memory. A peer authenticates by sending the byte 'y'. Any 'n' before that is refused.
type port struct {
	net.Listener
	arrivals        chan net.Conn
	served          atomic.Int32
	reports, counts atomic.Int32
}

func newPort(t *testing.T) *port {
	p := &port{arrivals: make(chan net.Conn)}
	g := &Guard{Report: func(r Refusals) { p.reports.Add(1); p.counts.Add(int32(r.Count)) }}
	go g.Serve(p, func(c net.Conn) (func(), error) {
		for b := []byte{0}; b[0] != 'y'; {
			if _, err := c.Read(b); err != nil {
				return nil, err
			} else if b[0] == 'n' {
				return nil, errors.New("no certificate")
			}
		}
		return func() {
			defer c.Close()
			p.served.Add(1)
			_, _ = io.Copy(io.Discard, c)
		}, nil
	})
	t.Cleanup(func() { close(p.arrivals) })
	return p
}

func (p *port) Accept() (net.Conn, error) {
	if c, open := <-p.arrivals; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

type addressed struct {
	net.Conn
	remote, local net.Addr
}

func (a addressed) RemoteAddr() net.Addr { return a.remote }
func (a addressed) LocalAddr() net.Addr  { return a.local }

// dial connects from the given host number in the given network.
func (p *port) dial(t *testing.T, network byte, host int) net.Conn {
	at := func(n int) net.Addr {
		return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, network, byte(n >> 8), byte(n)}), 1))
	}
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	p.arrivals <- addressed{server, at(host), at(0)}
	return client
}

func send(c net.Conn, text string) bool {
	_, err := io.WriteString(c, text)
	synctest.Wait()
	return err == nil
}

func TestAFloodDoesNotEvictASlowPeer(t *testing.T) {
	for _, c := range []struct {
		name    string
		known   bool
		network byte
		sources int
	}{
		{"one source in the same network", false, 1, 1},
		{"some sources in the same network", false, 1, 10},
		{"many sources in another network", false, 2, 2000},
		{"many sources in the same network, and a known peer", true, 1, 2000},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPort(t)
			if c.known {
				send(p.dial(t, 1, 1), "y")
			}
			peer := p.dial(t, 1, 1)
			var flood []net.Conn
			for i := range 2000 {
				flood = append(flood, p.dial(t, c.network, 2+i%c.sources))
			}
			synctest.Wait()
			if !send(peer, "y") {
				t.Errorf("%s: the peer was evicted", c.name)
			}
			waiting := 0
			for _, f := range flood {
				if send(f, ".") {
					waiting++
				}
			}
			if waiting > maxWaiting || c.sources == 1 && waiting > maxWaitingPerSource {
				t.Errorf("%s: %d strangers wait", c.name, waiting)
			}
			if !send(p.dial(t, c.network, 2), "y") {
				t.Errorf("%s: a newcomer was turned away", c.name)
			}
		})
	}
}

func TestOnlyAnAuthenticatedPeerMaySendMuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, much := newPort(t), string(make([]byte, maxHandshakeBytes+1))
		if send(p.dial(t, 1, 1), much) {
			t.Error("a stranger's bytes are not limited")
		}
		if !send(p.dial(t, 1, 1), "y"+much) {
			t.Error("a peer's bytes are limited")
		}
	})
}

func TestOpenConnectionsOfOneSourceAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPort(t)
		first := p.dial(t, 1, 1)
		for c := first; p.counts.Load() == 0 && p.served.Load() <= maxOpenPerSource; c = p.dial(t, 1, 1) {
			send(c, "y")
		}
		first.Close()
		synctest.Wait()
		send(p.dial(t, 1, 1), "y")
		send(p.dial(t, 1, 2), "y")
		if got := p.served.Load(); got != maxOpenPerSource+2 {
			t.Errorf("%d connections were served; want %d", got, maxOpenPerSource+2)
		}
	})
}

func TestRefusalsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPort(t)
		for range 1800 { // three minutes
			send(p.dial(t, 1, 1), "n")
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(3 * reportInterval)
		if reports, counts := p.reports.Load(), p.counts.Load(); reports > reportsAtOnce+4 || counts != 1800 {
			t.Errorf("%d reports count %d refusals; want at most %d, and 1800", reports, counts, reportsAtOnce+4)
		}
		if send(p.dial(t, 1, 1), "n"); p.counts.Load() != 1801 {
			t.Error("a refusal after a quiet time is not reported at once")
		}
	})
}
