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

// lines of a log.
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

// end of a pair whose certificate has the name.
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

// accept at an address until the test ends.
func accept(t *testing.T, c *Config, address string) string {
	t.Helper()
	l, err := net.Listen("tcp", address)
	must(t, err)
	run(t, func(ctx context.Context) { NewAcceptor(c, digest).Run(ctx, l) })
	return l.Addr().String()
}

// run until the result is called, or the test ends.
func run(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { f(ctx); close(ended) }()
	stop = func() { cancel(); <-ended }
	t.Cleanup(stop)
	return stop
}

// eventually within 10 s.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("after 10 s not: %s", what)
		}
	}
}

func TestEachReasonIsLoggedOnceAndTheLastOneIsKnown(t *testing.T) {
	site := linktest.NewSite(t)
	near, log := end(t, site, "near", "far")
	far, _ := end(t, site, "far", "somebody else")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	near.Peer = l.Addr().String()
	must(t, l.Close())
	d := NewDialer(near)
	run(t, d.Run)
	eventually(t, "nobody listens", func() bool { return strings.Contains(d.Trouble(), "connection refused") })
	accept(t, far, near.Peer)
	const refused = "refuses this host's certificate"
	eventually(t, "the certificate is refused", func() bool { return strings.Contains(d.Trouble(), refused) })
	time.Sleep(time.Second) // it is tried again
	if text := log.String(); strings.Count(text, "connection refused") != 1 || strings.Count(text, refused) != 1 || strings.Count(text, "\n") > 4 {
		t.Errorf("the log is\n%s\nwant each reason once", text)
	}
}

func TestADialerThatReachesItselfSaysSo(t *testing.T) {
	site := linktest.NewSite(t)
	c, log := end(t, site, "near", "near")
	c.Instance = "this process"
	c.Peer = accept(t, c, "127.0.0.1:0")
	d := NewDialer(c)
	run(t, d.Run)
	eventually(t, "it is known", func() bool { return strings.Contains(d.Trouble(), "is this relay itself") })
	if text := log.String(); strings.Contains(text, "connected to the peer") || d.Connections() != 0 {
		t.Errorf("%d connections to itself; the log is\n%s", d.Connections(), text)
	}
}

func TestAPeerOfAnotherReleaseIsToldWhichOneIsHere(t *testing.T) {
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

// A relay that is started again and again gets its connections each time, and fills no log.
func TestAPeerThatStartsAgainOftenIsNotLockedOut(t *testing.T) {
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
