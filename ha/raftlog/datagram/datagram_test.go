package datagram

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var timing = Timing{Resend: 50 * time.Millisecond, Silence: 5 * time.Second}

// network connects a Client and a Server over two paths in memory.
type network struct {
	client              *Client
	handshakes, handled atomic.Int32

	mu       sync.Mutex
	server   *Server
	loses    func(path string) bool // decides about each packet, in both directions
	closed   map[string]bool        // paths on which the port is closed
	refusal  error                  // the result of a handshake
	requests [][]byte               // every packet that the client has sent
	replies  [][]byte
	wires    []*wire
}

func echo(_ context.Context, request []byte) []byte { return request }

// run runs test in a bubble, with a server that answers with handle.
func run(t *testing.T, handle func(context.Context, []byte) []byte, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{loses: func(string) bool { return false }}
		n.server = NewServer(func(ctx context.Context, _ string, request []byte) []byte {
			n.handled.Add(1)
			return handle(ctx, request)
		})
		n.client = NewClient(Peer{Addresses: []string{"a", "b"}, Handshake: n.handshake, Dial: n.dial})
		defer n.server.Forget()
		defer n.client.Close()
		test(t, n)
	})
}

func (n *network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *network) handshake(context.Context) (s Secret, err error) {
	n.handshakes.Add(1)
	rand.Read(s[:])
	if n.change(func() { err = n.refusal }); err == nil {
		n.server.Accept("host-a", s)
	}
	return s, err
}

func (n *network) dial(address string) (net.Conn, error) {
	w := &wire{network: n, path: address, in: make(chan []byte, 1000), shut: make(chan struct{})}
	n.change(func() { n.wires = append(n.wires, w) })
	return w, nil
}

// mustEcho checks that a call returns its request.
func (n *network) mustEcho(t *testing.T, request []byte) {
	t.Helper()
	if got, err := n.client.Call(t.Context(), request, timing); err != nil || !bytes.Equal(got, request) {
		t.Fatalf("Call(%.20q) = %.20q, %v; want the request", request, got, err)
	}
}

// wire is the client's socket of one path.
type wire struct {
	net.Conn
	network *network
	path    string
	in      chan []byte
	shut    chan struct{}
}

func (w *wire) Write(b []byte) (int, error) {
	n := w.network
	var lost, closed bool
	n.change(func() { n.requests, lost, closed = append(n.requests, b), n.loses(w.path), n.closed[w.path] })
	if closed {
		return 0, syscall.ECONNREFUSED
	}
	if !lost {
		w.deliver(b)
	}
	return len(b), nil
}

func (w *wire) deliver(b []byte) {
	from := source{farEnd{wire: w}, &net.UnixAddr{Name: w.path}}
	from.send(w.network.server.receive(b, from))
}

func (w *wire) Read(b []byte) (int, error) {
	select {
	case p := <-w.in:
		return copy(b, p), nil
	case <-w.shut:
		return 0, net.ErrClosed
	}
}

func (w *wire) Close() error { close(w.shut); return nil }

// farEnd is the server's socket of one path.
type farEnd struct {
	net.PacketConn
	wire *wire
}

func (f farEnd) WriteTo(b []byte, _ net.Addr) (int, error) {
	n := f.wire.network
	n.change(func() {
		if n.replies = append(n.replies, b); !n.loses(f.wire.path) {
			f.wire.in <- b
		}
	})
	return len(b), nil
}

func TestMessagesOfEverySizeSurviveLoss(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		random := mathrand.New(mathrand.NewPCG(1, 2))
		n.loses = func(string) bool { return random.IntN(100) < 30 }
		sizes := []int{0, 1, partSize - 1, partSize, partSize + 1, 8 << 10, MaxMessage}
		for i := range 20 * len(sizes) {
			request := make([]byte, sizes[i%len(sizes)])
			rand.Read(request)
			n.mustEcho(t, request)
		}
		if handled, handshakes := n.handled.Load(), n.handshakes.Load(); int(handled) != 20*len(sizes) || handshakes != 1 {
			t.Errorf("%d requests handled, %d handshakes; want %d and 1", handled, handshakes, 20*len(sizes))
		}
		if _, err := n.client.Call(t.Context(), make([]byte, MaxMessage+1), timing); err == nil {
			t.Error("Call() with too long a request succeeded")
		}
	})
}

func TestADeadPathDelaysNothing(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		began := time.Now()
		for _, dead := range []string{"a", "b"} {
			n.change(func() { n.loses = func(path string) bool { return path == dead } })
			n.mustEcho(t, []byte(dead))
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the calls took %v; want no delay", took)
		}
	})
}

func TestAReservePathIsUsedOnlyWhileItIsNeeded(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		n.client.paths[1].reserve = true
		for range 3 {
			n.mustEcho(t, nil)
		}
		if len(n.wires) != 1 {
			t.Errorf("%d paths were used; want 1", len(n.wires))
		}
		n.change(func() { n.loses = func(path string) bool { return path == "a" } })
		began := time.Now()
		for range 3 {
			n.mustEcho(t, nil)
		}
		if took := time.Since(began); took != timing.Resend {
			t.Errorf("three calls took %v; want %v, for the first", took, timing.Resend)
		}
	})
}

func TestTrafficResumesAtOnceAfterAnOutage(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		n.mustEcho(t, nil)
		end := time.Now().Add(time.Minute + time.Millisecond)
		n.change(func() { n.loses = func(string) bool { return time.Now().Before(end) } })
		if _, err := n.client.Call(t.Context(), nil, timing); !errors.Is(err, ErrSilent) {
			t.Errorf("Call() during the outage: %v; want ErrSilent", err)
		}
		_, err := n.client.Call(t.Context(), nil, Timing{timing.Resend, time.Hour})
		if late := time.Since(end); err != nil || late > timing.Resend || n.handshakes.Load() != 1 {
			t.Errorf("Call() returns %v, %v after the outage and %d handshakes; want success within %v and 1 handshake",
				err, late, n.handshakes.Load(), timing.Resend)
		}
	})
}

func TestASlowHandlerRunsOnceAndIsNotSilent(t *testing.T) {
	slow := func(_ context.Context, request []byte) []byte { time.Sleep(3 * timing.Silence); return request }
	run(t, slow, func(t *testing.T, n *network) {
		if n.mustEcho(t, []byte("x")); n.handled.Load() != 1 || n.handshakes.Load() != 1 {
			t.Errorf("%d handlers, %d handshakes; want 1 of each", n.handled.Load(), n.handshakes.Load())
		}
	})
}

func TestAnAbandonedRequestIsCancelled(t *testing.T) {
	var cancelled atomic.Bool
	run(t, func(ctx context.Context, request []byte) []byte {
		if len(request) > 0 {
			<-ctx.Done()
			cancelled.Store(true)
		}
		return request
	}, func(t *testing.T, n *network) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := n.client.Call(ctx, []byte("wait"), timing); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Call() = %v; want the error of its context", err)
		}
		n.mustEcho(t, nil)
		if synctest.Wait(); !cancelled.Load() {
			t.Error("the handler of the abandoned request is still running")
		}
	})
}

// A leader that accepted an old response could grant a lease after it was deposed.
func TestRecordedPacketsHaveNoEffect(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		for i := range 3 {
			n.mustEcho(t, fmt.Append(nil, "secret", i))
		}
		synctest.Wait()
		var recorded [][]byte
		n.change(func() {
			recorded = append(append(recorded, n.requests...), n.replies...)
			n.loses = func(string) bool { return true }
		})
		go func() {
			time.Sleep(time.Second)
			for _, b := range recorded {
				if bytes.Contains(b, []byte("secret")) {
					t.Errorf("the packet %q is not encrypted", b)
				}
				if n.wires[0].in <- b; len(b) >= clearSize {
					n.wires[0].deliver(b)
				}
			}
		}()
		if got, err := n.client.Call(t.Context(), []byte("new"), timing); err == nil {
			t.Errorf("Call() = %q; want no response from recorded packets", got)
		}
		if got := n.handled.Load(); got != 3 {
			t.Errorf("%d requests were handled; want 3", got)
		}
	})
}

func TestEveryChangedBitIsDetected(t *testing.T) {
	var secret Secret
	rand.Read(secret[:])
	server, b := newKeys(secret, false), newKeys(secret, true).split(7, 7, []byte("request"))[0]
	if p, ok := server.open(b); !ok || string(p.data) != "request" {
		t.Fatalf("open() = %+v, %v; want the request", p, ok)
	}
	for bit := range 8 * len(b) {
		changed := bytes.Clone(b)
		changed[bit/8] ^= 1 << (bit % 8)
		if _, ok := server.open(changed); ok {
			t.Errorf("open() accepts a packet with bit %d changed", bit)
		}
	}
}

func TestAForgottenSessionIsReplaced(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		n.mustEcho(t, nil)
		n.server.Forget()
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() {
				if _, err := n.client.Call(t.Context(), nil, timing); err != nil {
					t.Error(err)
				}
			})
		}
		if all.Wait(); n.handshakes.Load() != 2 {
			t.Errorf("%d handshakes; want 2", n.handshakes.Load())
		}
	})
}

func TestRefusedHandshakesAreReportedAndPaced(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		n.refusal = errors.New("revoked")
		for end := time.Now().Add(10 * handshakePause); time.Now().Before(end); {
			if _, err := n.client.Call(t.Context(), nil, timing); err != n.refusal {
				t.Fatalf("Call() = %v; want the error of the handshake", err)
			}
		}
		if got := n.handshakes.Load(); got > 11 || n.handled.Load() != 0 {
			t.Errorf("%d handshakes, %d requests handled; want at most 11, and none", got, n.handled.Load())
		}
	})
}

func TestOnlyAPortThatIsClosedOnAllPathsEndsACall(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		n.closed = map[string]bool{"a": true}
		n.mustEcho(t, nil)
		n.change(func() { n.closed["b"] = true })
		if _, err := n.client.Call(t.Context(), nil, timing); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("Call() = %v; want ECONNREFUSED", err)
		}
	})
}

func TestAHostCannotDisplaceTheSessionsOfOthers(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		n.mustEcho(t, nil)
		for i := range 100 {
			n.server.Accept("host-b", Secret{byte(i)})
		}
		if n.mustEcho(t, nil); n.handshakes.Load() != 1 || len(n.server.sessions) != 1+sessionsPerPeer {
			t.Errorf("%d handshakes, %d sessions; want 1 and %d", n.handshakes.Load(), len(n.server.sessions),
				1+sessionsPerPeer)
		}
	})
}

func FuzzDecodePacket(f *testing.F) {
	f.Add(packet{kindPart, 2, 1, 0, 2, []byte("x")}.encode(), packet{kindPart, 2, 1, 2, 3, nil}.encode())
	keys := newKeys(Secret{}, false)
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var a assembly
		for _, b := range [][]byte{first, second} {
			keys.open(b)
			if p, ok := decodePacket(b); ok && !bytes.Equal(p.encode(), b) {
				t.Errorf("decoding and encoding %q gives %q", b, p.encode())
			} else if ok && p.kind == kindPart {
				a.add(p)
			}
		}
	})
}
