package relay

import (
	"bytes"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"
)

// testProxy is a TCP proxy between the two relays. It can delay data and cut connections.
type testProxy struct {
	oneWay time.Duration // one-way delay
	mu     sync.Mutex
	conns  []net.Conn
}

func newTestProxy(t *testing.T, to string, oneWay time.Duration) (*testProxy, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	w := &testProxy{oneWay: oneWay}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			on, err := net.Dial("tcp", to)
			if err != nil {
				c.Close()
				continue
			}
			w.mu.Lock()
			w.conns = append(w.conns, c)
			w.mu.Unlock()
			for _, p := range [][2]net.Conn{{c, on}, {on, c}} {
				go func() {
					w.pass(p[0], p[1])
					p[0].Close()
					p[1].Close()
				}()
			}
		}
	}()
	return w, l.Addr().String()
}

// pass copies data from one side to the other, with the one-way delay.
func (w *testProxy) pass(to io.Writer, from io.Reader) {
	type held struct {
		due time.Time
		b   []byte
	}
	queue := make(chan held, 10_000)
	go func() {
		defer close(queue)
		for {
			b := make([]byte, 32<<10)
			n, err := from.Read(b)
			if n > 0 {
				queue <- held{time.Now().Add(w.oneWay), b[:n]}
			}
			if err != nil {
				return
			}
		}
	}()
	for h := range queue {
		time.Sleep(time.Until(h.due))
		if _, err := to.Write(h.b); err != nil {
			break
		}
	}
	for range queue { // drain the queue so that the reading goroutine ends
	}
}

// cut resets the n oldest connections, or all connections if n is negative.
func (w *testProxy) cut(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.conns) > 0 && n != 0 {
		reset(w.conns[0].(*net.TCPConn))
		w.conns = w.conns[1:]
		n--
	}
}

func TestSurvivesLostConnections(t *testing.T) {
	var w *testProxy
	p := newPair(t, func(near, far *Options) { w, near.Peer = newTestProxy(t, far.Listen, 0) })
	p.serve(t, digest)
	done := make(chan error, 1)
	c, data := p.dial(t), noise(1, 48<<20)
	go func() { done <- sendAll(c, data) }()
	for _, n := range []int{1, 1, 2, -1, 1, 3} { // this also cuts the control connection
		select {
		case err := <-done:
			t.Fatalf("the stream ended early: %v", err)
		case <-time.After(20 * time.Millisecond):
			w.cut(n)
		}
	}
	must(t, <-done)
}

func TestPeerRestartResetsStreams(t *testing.T) {
	p := newPair(t, nil)
	p.serve(t, digest)
	c := p.dial(t)
	_, err := c.Write([]byte("the beginning"))
	must(t, err)
	p.await(t, "the stream", func(s Status) bool { return len(s.Migrations) == 1 && s.Migrations[0].TakenBytes > 0 })
	p.stopFar()
	p.startFar()
	if _, err := io.ReadAll(c); err == nil {
		t.Error("the connection ended with EOF; want a reset")
	}
	p.await(t, "the connections", func(s Status) bool { return s.Connections == s.WantConnections })
	must(t, sendAll(p.dial(t), noise(2, 1<<20)))
}

// resets reports whether the relay resets a new connection. The reset may already make the dial fail.
func (p *pair) resets(t *testing.T) bool {
	t.Helper()
	c, err := net.Dial("tcp", p.entry)
	if err == nil {
		defer c.Close()
		must(t, c.SetDeadline(time.Now().Add(30*time.Second)))
		_, err = io.ReadAll(c)
	}
	return errors.Is(err, syscall.ECONNRESET)
}

func TestClosedTargetCausesReset(t *testing.T) {
	p := newPair(t, nil)
	if !p.resets(t) {
		t.Error("a connection to a closed port ended with EOF; want a reset")
	}
	s := p.await(t, "its end", func(s Status) bool {
		return len(s.Migrations) == 1 && s.Migrations[0].State != Running
	})
	if m := s.Migrations[0]; m.State != Failed || m.Note == "" {
		t.Errorf("%+v; want state failed, with a note", m)
	}
}

func TestUnlistedPortIsRefused(t *testing.T) {
	p := newPair(t, func(_, far *Options) { far.Ports = []string{"1"} })
	p.serve(t, digest)
	if !p.resets(t) {
		t.Error("the peer connected to a port that is not in its --ports")
	}
}

// Of 200 concurrent connections, half have a target that does not read. The others must complete, and memory use must
// stay within the limit.
func TestStalledStreamsBlockNoOther(t *testing.T) {
	p := newPair(t, nil)
	stuck := make(chan struct{})
	p.serve(t, func(c *net.TCPConn) {
		var first [1]byte
		if _, err := io.ReadFull(c, first[:]); err != nil {
			return
		}
		if first[0] == 'S' {
			<-stuck
			return
		}
		digest(c)
	})
	defer close(stuck)
	const each, size, window = 100, 256 << 10, 256 << 10
	endless := bytes.Repeat([]byte("S"), 1<<20)
	for range each {
		c := p.dial(t)
		go func() {
			for _, err := c.Write(endless); err == nil; _, err = c.Write(endless) {
			}
		}()
	}
	results := make(chan error, each)
	for i := range each {
		c := p.dial(t)
		go func() {
			if _, err := c.Write([]byte("G")); err != nil {
				results <- err
				return
			}
			results <- sendAll(c, noise(uint64(i), size))
		}()
	}
	var failed error
	for range each {
		failed = errors.Join(failed, <-results)
	}
	must(t, failed)
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	// The heap may hold both relays' memory limits plus each stream's minimum flow-control window at both ends, doubled
	// for buffers.
	if limit := uint64(2 * (2*64<<20 + 2*2*each*window)); m.HeapInuse > limit {
		t.Errorf("%d MiB are in use; want at most %d", m.HeapInuse>>20, limit>>20)
	}
}
