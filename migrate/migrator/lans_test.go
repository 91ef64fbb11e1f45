package migrator

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"bumpless/migrate/migratorapi"
)

// The destination may notice a lost LAN before the source does. The result must still allow a retry on the other LAN.
func TestLANLossAtDestination(t *testing.T) {
	b := newBench(t)
	lost := &halfLAN{t: t}
	b.lans = func(a string) []string { return []string{a, lost.to(a)} }
	b.ask = func(ctx context.Context) error { // the source has sent all pages and is idle
		lost.cutFar()
		<-ctx.Done()
		return ctx.Err()
	}
	b.begin()

	r := b.result(0)
	if r.Outcome != migratorapi.Failed || !r.LinkBroke ||
		!strings.Contains(r.Reason, "the destination gave up: connection 1") {
		t.Errorf("%+v; want failed with LinkBroke and the destination's reason", r)
	}
	b.guest("src")
}

// halfLAN is a TCP proxy whose far end can be cut. Its near end stays open but is no longer read.
type halfLAN struct {
	t   *testing.T
	mu  sync.Mutex
	far []net.Conn
}

func (h *halfLAN) to(address string) string {
	h.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(h.t, err)
	h.t.Cleanup(func() { l.Close(); h.cutFar() })
	go func() {
		near, err := l.Accept()
		if err != nil {
			return
		}
		h.t.Cleanup(func() { near.Close() })
		far, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		h.mu.Lock()
		h.far = append(h.far, far)
		h.mu.Unlock()
		go func() { _, _ = io.Copy(far, near) }() // the copies end at the cut without closing near
		go func() { _, _ = io.Copy(near, far) }()
	}()
	return l.Addr().String()
}

func (h *halfLAN) cutFar() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range h.far {
		c.Close()
	}
}
