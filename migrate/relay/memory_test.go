package relay

import (
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// holdsNothing waits until the relay has given all of its memory back.
func holdsNothing(t *testing.T, o Options, after string) {
	t.Helper()
	taken := int64(-1)
	for end := time.Now().Add(20 * time.Second); taken != 0; time.Sleep(5 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		if s, err := Ask(ctx, o.Status); err == nil {
			taken = s.MemoryBytes
		}
		cancel()
		if time.Now().After(end) {
			t.Fatalf("after %s the relay at %s holds %d bytes of memory; want none", after, o.Listen, taken)
		}
	}
}

// A connection must release all its memory, however it ends.
func TestEndedStreamsFreeMemory(t *testing.T) {
	p := newPair(t, nil)
	begin := func(serve func(*net.TCPConn)) *net.TCPConn {
		p.serve(t, serve)
		c := p.dial(t)
		_, _ = c.Write(noise(1, 2<<20)) // the destination may have ended it
		return c
	}
	some := func(c *net.TCPConn) { _, _ = io.CopyN(io.Discard, c, 100_000) }
	stuck := make(chan struct{})
	defer close(stuck)
	wait := func(*net.TCPConn) { <-stuck }
	for _, c := range []struct {
		name string
		run  func()
	}{
		{"transfers that ended well", func() {
			p.serve(t, digest)
			for i := range 12 {
				must(t, sendAll(p.dial(t), noise(uint64(i), 4<<20)))
			}
		}},
		{"a guest's migration", func() {
			s := newSource(1)
			s.pass(openPart, 1)
			s.pass(openLast, 0.2)
			s.WriteString(deviceState)
			carried(t, p, s.Bytes())
		}},
		{"a migration that was cancelled", func() {
			p.serve(t, destination(stuck))
			s, c := newSource(2), p.dial(t)
			s.pass(openPart, 1)
			write(t, c, s)
			must(t, c.Close())
		}},
		{"a source that was reset", func() { reset(begin(wait)) }},
		{"a destination that was reset", func() { begin(func(c *net.TCPConn) { some(c); reset(c) }) }},
		{"a destination that answered and did not read on", func() {
			c := begin(func(c *net.TCPConn) { some(c); _, _ = c.Write([]byte("no")) })
			_ = c.CloseWrite()
		}},
		{"a target that is not listening", func() {
			p.served.Close()
			p.resets(t)
		}},
		{"a peer that was started again", func() {
			begin(wait)
			p.stopFar()
			p.startFar()
		}},
	} {
		c.run()
		holdsNothing(t, p.near, c.name)
		holdsNothing(t, p.far, c.name)
	}
}

// The destination may keep the return direction open indefinitely. The finished direction must not hold memory.
func TestHalfCloseFreesMemory(t *testing.T) {
	p := newPair(t, nil)
	over := make(chan struct{})
	defer close(over)
	p.serve(t, func(c *net.TCPConn) {
		_, _ = io.Copy(io.Discard, c)
		<-over
	})
	c := p.dial(t)
	_, err := c.Write(noise(1, 4<<20))
	must(t, err)
	must(t, c.CloseWrite())
	holdsNothing(t, p.far, "the source's last byte")
}
