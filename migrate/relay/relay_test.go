package relay

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/link/linktest"
	"bumpless/migrate/relay/trunk"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logged is a log buffer that is safe for concurrent use.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// pair is two connected relays on this host. Data sent to the address entry arrive at the address target.
type pair struct {
	entry, target string
	near, far     Options
	log           *logged
	stopFar       func() // stops the far relay, as if its process had exited
	startFar      func()
	served        net.Listener
	site          *linktest.Site
}

// givenPorts holds the ports that freePort has already returned.
var givenPorts sync.Map

// freePort returns an unused TCP port below the kernel's ephemeral port range.
func freePort(t testing.TB) int {
	t.Helper()
	for range 100 {
		port := 10_000 + rand.IntN(20_000)
		if _, given := givenPorts.LoadOrStore(port, true); given {
			continue
		}
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			l.Close()
			return port
		}
	}
	t.Fatal("no port is free")
	return 0
}

func newPair(t testing.TB, change func(near, far *Options)) *pair {
	t.Helper()
	return newPairTo(t, freePort(t), change)
}

func newPairTo(t testing.TB, target int, change func(near, far *Options)) *pair {
	t.Helper()
	site := linktest.NewSite(t)
	p := &pair{log: new(logged), site: site}
	p.entry, p.target = fmt.Sprint("127.0.0.1:", freePort(t)), fmt.Sprint("127.0.0.1:", target)
	ports := [2]int{freePort(t), freePort(t)}
	for i, name := range []string{"near", "far"} {
		cert, key, ca := site.Host(name)
		o := Defaults()
		o.TLS, o.CRL = link.Files{Cert: cert, Key: key, CA: ca}, site.Revocations()
		o.Listen, o.Peer, o.PeerName =
			fmt.Sprint("127.0.0.1:", ports[i]), fmt.Sprint("127.0.0.1:", ports[1-i]), []string{"far", "near"}[i]
		o.Intercept, o.Connections, o.MemoryMiB = freePort(t), 4, 64
		o.Ports = []string{fmt.Sprint(target)}
		o.Status = filepath.Join(t.TempDir(), "status")
		o.Log = slog.New(slog.NewTextHandler(p.log, nil)).With("relay", name)
		*[]*Options{&p.near, &p.far}[i] = o
	}
	p.near.Forward = []string{p.entry + "=" + p.target}
	if change != nil {
		change(&p.near, &p.far)
	}
	start := func(o Options) func() {
		ctx, stop := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, o, false) }()
		return sync.OnceFunc(func() {
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
	}
	p.startFar = func() { p.stopFar = start(p.far) }
	p.startFar()
	stopNear := start(p.near)
	t.Cleanup(func() {
		stopNear()
		p.stopFar()
		if t.Failed() {
			t.Log(p.log.String())
		}
	})
	p.await(t, "all connections", func(s Status) bool { return s.Connections == s.WantConnections })
	return p
}

// await polls the status of the relay on the source's side (near) until ok returns true.
func (p *pair) await(t testing.TB, what string, ok func(Status) bool) Status {
	t.Helper()
	var s Status
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		s, _ = Ask(ctx, p.near.Status)
		cancel()
		if s.Peer != "" && ok(s) {
			return s
		}
	}
	t.Fatalf("waited 20 s for %s: %+v", what, s)
	return s
}

func (p *pair) dial(t testing.TB) *net.TCPConn {
	t.Helper()
	c, err := net.Dial("tcp", p.entry)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	must(t, c.SetDeadline(time.Now().Add(30*time.Second)))
	return c.(*net.TCPConn)
}

// serve listens on the target address and calls handle for each connection. It replaces any previous listener.
func (p *pair) serve(t testing.TB, handle func(*net.TCPConn)) {
	t.Helper()
	if p.served != nil {
		p.served.Close()
	}
	l, err := net.Listen("tcp", p.target)
	must(t, err)
	p.served = l
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				handle(c.(*net.TCPConn))
			}()
		}
	}()
}

// digest reads the connection to its end and replies with the SHA-256 of the data.
func digest(c *net.TCPConn) {
	h := sha256.New()
	_, _ = io.Copy(h, c)
	_, _ = c.Write(h.Sum(nil))
}

func noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	r := rand.New(rand.NewPCG(seed, 0))
	for i := 0; i < n; i += 2 { // half of it compresses
		b[i] = byte(r.Uint32())
	}
	return b
}

// sendAll sends data, and returns an error unless the target received exactly these bytes.
func sendAll(c *net.TCPConn, data []byte) error {
	if _, err := c.Write(data); err != nil {
		return err
	}
	return answered(c, data)
}

// answered closes the write side, and checks that the target's reply is the digest of data.
func answered(c *net.TCPConn, data []byte) error {
	if err := c.CloseWrite(); err != nil {
		return err
	}
	got, err := io.ReadAll(c)
	if want := sha256.Sum256(data); err == nil && !bytes.Equal(got, want[:]) {
		err = fmt.Errorf("the target answered %x; want %x", got, want)
	}
	return err
}

func TestForwardsBothDirections(t *testing.T) {
	p := newPair(t, nil)
	p.serve(t, digest)
	for _, n := range []int{0, 1, 5, trunk.PieceSize, 40 << 20} {
		if err := sendAll(p.dial(t), noise(uint64(n), n)); err != nil {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
	s := p.await(t, "the end of all", func(s Status) bool {
		done := 0
		for _, m := range s.Migrations {
			if m.State == Done {
				done++
			}
		}
		return done == 5
	})
	if m := s.Migrations[4]; m.TakenBytes != 40<<20 || m.Kind != "bytes" {
		t.Errorf("the last one is %+v; want 40 MiB of bytes", m)
	}
}
