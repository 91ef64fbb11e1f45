package trunk

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/link/linktest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testConfig() *Config {
	return &Config{Connections: 4, Memory: NewMemory(32 << 20), Log: slog.New(slog.DiscardHandler)}
}

// pair is a Dialer and an Acceptor that are connected over loopback.
type pair struct {
	near *Dialer
	cfg  *Config // of the near end
}

func newPair(t *testing.T, carry func(*Stream)) *pair {
	t.Helper()
	site := linktest.NewSite(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	configs := [2]*Config{testConfig(), testConfig()}
	for i, name := range []string{"near", "far"} {
		cert, key, ca := site.Host(name)
		configs[i].PeerName = []string{"far", "near"}[i]
		configs[i].TLS, err = link.Files{Cert: cert, Key: key, CA: ca}.Load()
		must(t, err)
	}
	configs[0].Peer = l.Addr().String()
	p := &pair{near: NewDialer(configs[0]), cfg: configs[0]}
	far := NewAcceptor(configs[1], carry)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{}, 2)
	go func() { far.Run(ctx, l); ended <- struct{}{} }()
	go func() { p.near.Run(ctx); ended <- struct{}{} }()
	t.Cleanup(func() {
		stop()
		<-ended
		<-ended
	})
	for end := time.Now().Add(10 * time.Second); p.near.Connections() < 5; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d connections after 10 s; want 5", p.near.Connections())
		}
	}
	return p
}

// digest answers a stream with the digest of its content.
func digest(s *Stream) {
	s.Begin()
	h := sha256.New()
	if err := s.CopyTo(h); err != nil {
		return
	}
	if s.Send(h.Sum(nil)) == nil {
		_ = s.CloseWrite()
	}
}

// send sends data on a new stream, and checks that the far end received the same bytes.
func (p *pair) send(t *testing.T, data []byte) {
	t.Helper()
	s, err := p.near.Open(Target{})
	must(t, err)
	must(t, s.CopyFrom(bytes.NewReader(data)))
	must(t, s.CloseWrite())
	var got bytes.Buffer
	must(t, s.CopyTo(&got))
	if want := sha256.Sum256(data); !bytes.Equal(got.Bytes(), want[:]) {
		t.Errorf("digest of %d bytes at the far end = %x; want %x", len(data), got.Bytes(), want)
	}
}

func TestStreamRoundTrip(t *testing.T) {
	p := newPair(t, digest)
	for _, n := range []int{0, 1, PieceSize, 5*PieceSize + 1, 8 << 20} {
		p.send(t, bytes.Repeat([]byte("0123456789abcde"), n/15+1)[:n])
	}
}

func TestResetCarriesReason(t *testing.T) {
	failed := make(chan error, 1)
	p := newPair(t, func(s *Stream) {
		s.Begin()
		failed <- s.CopyTo(io.Discard)
	})
	s, err := p.near.Open(Target{})
	must(t, err)
	must(t, s.Send([]byte("the beginning")))
	s.Reset(errors.New("the source is gone"))
	if err := <-failed; err == nil || !strings.Contains(err.Error(), "the source is gone") {
		t.Errorf("CopyTo() = %v at the other end; want the reason of the reset", err)
	}
}
