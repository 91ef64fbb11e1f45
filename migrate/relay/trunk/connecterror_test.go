package trunk

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/link/linktest"
)

// lines is a log buffer that is safe for concurrent use.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// end returns the configuration and the log of a relay with a certificate for name.
func end(t *testing.T, site *linktest.Site, name, peer string) (*Config, *lines) {
	t.Helper()
	cert, key, ca := site.Host(name)
	c, log := testConfig(), new(lines)
	var err error
	c.TLS, err = link.Files{Cert: cert, Key: key, CA: ca}.Load()
	must(t, err)
	c.PeerName, c.Log = peer, slog.New(slog.NewTextHandler(log, nil))
	return c, log
}

// accept runs an Acceptor on the address until the test ends, and returns its actual address.
func accept(t *testing.T, c *Config, address string) string {
	t.Helper()
	l, err := net.Listen("tcp", address)
	must(t, err)
	run(t, func(ctx context.Context) { NewAcceptor(c, digest).Run(ctx, l) })
	return l.Addr().String()
}

// run runs f in a goroutine until stop is called or the test ends.
func run(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { f(ctx); close(ended) }()
	stop = func() { cancel(); <-ended }
	t.Cleanup(stop)
	return stop
}

// eventually fails the test unless ok returns true within 10 s.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out after 10 s waiting until %s", what)
		}
	}
}

func TestConnectErrorsLoggedOnce(t *testing.T) {
	site := linktest.NewSite(t)
	near, log := end(t, site, "near", "far")
	far, _ := end(t, site, "far", "other")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	near.Peer = l.Addr().String()
	must(t, l.Close())
	d := NewDialer(near)
	run(t, d.Run)
	eventually(t, "the connection is refused", func() bool {
		return strings.Contains(d.ConnectError(), "connection refused")
	})
	accept(t, far, near.Peer)
	const refused = "refuses this host's certificate"
	eventually(t, "the certificate is refused", func() bool { return strings.Contains(d.ConnectError(), refused) })
	time.Sleep(time.Second) // let the dialer retry
	if text := log.String(); strings.Count(text, "connection refused") != 1 || strings.Count(text, refused) != 1 ||
		strings.Count(text, "\n") > 4 {
		t.Errorf("the log is\n%s\nwant each reason once", text)
	}
}

func TestDialerDetectsItself(t *testing.T) {
	site := linktest.NewSite(t)
	c, log := end(t, site, "near", "near")
	c.Instance = "this process"
	c.Peer = accept(t, c, "127.0.0.1:0")
	d := NewDialer(c)
	run(t, d.Run)
	eventually(t, "it is known", func() bool { return strings.Contains(d.ConnectError(), "is this relay itself") })
	if text := log.String(); strings.Contains(text, "connected to the peer") || d.Connections() != 0 {
		t.Errorf("%d connections to itself; the log is\n%s", d.Connections(), text)
	}
}

func TestVersionMismatchIsReported(t *testing.T) {
	site := linktest.NewSite(t)
	near, _ := end(t, site, "near", "far")
	far, _ := end(t, site, "far", "near")
	address := accept(t, far, "127.0.0.1:0")
	raw, err := net.Dial("tcp", address)
	must(t, err)
	defer raw.Close()
	must(t, raw.SetDeadline(time.Now().Add(10*time.Second)))
	c, err := link.Client(raw.(*net.TCPConn), near.TLS, "far", new(link.Meter))
	must(t, err)
	must(t, c.HandshakeContext(t.Context()))
	answer, err := exchange(c, hello{Version: wireVersion + 1, Trunk: "new"})
	if err != nil || answer.Version != wireVersion || !strings.Contains(answer.Refused, "install the same release") {
		t.Errorf("the answer is %+v, %v; want this release's version and what to do", answer, err)
	}
}

// A relay that keeps restarting must be able to connect each time, and must not flood the log.
func TestRestartingPeerReconnects(t *testing.T) {
	site := linktest.NewSite(t)
	far, log := end(t, site, "far", "near")
	address := accept(t, far, "127.0.0.1:0")
	for i := range 3 * maxTrunks {
		near, _ := end(t, site, "near", "far")
		near.Peer = address
		d := NewDialer(near)
		stop := run(t, d.Run)
		began := time.Now()
		eventually(t, "all connections are there", func() bool { return d.Connections() == near.Connections+1 })
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("start %d: the connections were there after %v", i+1, took)
		}
		stop()
	}
	if n := strings.Count(log.String(), "\n"); n > 3*3*maxTrunks {
		t.Errorf("%d lines are in the log:\n%s", n, log)
	}
}
