package main

import (
	"io"
	"net"
	"testing"
	"time"
)

// relayed starts a relay on the loopback interface and returns both ends of a connection through it.
func relayed(t *testing.T) (r *relay, near, far net.Conn) {
	t.Helper()
	server, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { server.Close() })
	r = &relay{dial: func() (net.Conn, error) { return net.Dial("tcp", server.Addr().String()) }}
	r.listener, err = net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	go r.accept()
	t.Cleanup(func() { must(t, r.close()) })
	near, err = net.Dial("tcp", r.address())
	must(t, err)
	far, err = server.Accept()
	must(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	return r, near, far
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// receives reports whether text arrives on c within the given time.
func receives(t *testing.T, c net.Conn, text string, within time.Duration) bool {
	t.Helper()
	must(t, c.SetReadDeadline(time.Now().Add(within)))
	b := make([]byte, len(text))
	_, err := io.ReadFull(c, b)
	return err == nil && string(b) == text
}

func TestRelayDropsOneDirection(t *testing.T) {
	r, near, far := relayed(t)
	send := func(c net.Conn, text string) {
		_, err := io.WriteString(c, text)
		must(t, err)
	}
	send(near, "READY?")
	if !receives(t, far, "READY?", time.Second) {
		t.Fatal("a relay without a fault does not forward data")
	}
	r.backward.drop.Store(true)
	send(far, "READY")
	send(near, "well?")
	if !receives(t, far, "well?", time.Second) {
		t.Error("data in the forward direction was dropped too")
	}
	if receives(t, near, "READY", 100*time.Millisecond) {
		t.Error("the answer came although it should be lost")
	}
}

func TestRelayDelayAndReset(t *testing.T) {
	r, near, far := relayed(t)
	r.forward.delay.Store(int64(100 * time.Millisecond))
	began := time.Now()
	_, err := io.WriteString(near, "late")
	must(t, err)
	if !receives(t, far, "late", 5*time.Second) || time.Since(began) < 100*time.Millisecond {
		t.Errorf("it came after %v; want 100 ms at least", time.Since(began))
	}
	must(t, r.reset())
	for _, c := range []net.Conn{near, far} {
		must(t, c.SetReadDeadline(time.Now().Add(5*time.Second)))
		if n, err := c.Read(make([]byte, 1)); err == nil || n > 0 {
			t.Errorf("Read() after the reset = %d, %v; want an error", n, err)
		}
	}
}
