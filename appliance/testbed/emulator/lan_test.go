package emulator

import (
	"net"
	"os"
	"testing"
	"time"
)

// socket returns a socket that acts as a machine's port.
func socket(t *testing.T, l *LAN, name string) *net.UnixConn {
	t.Helper()
	l.Port("n0", name)
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: l.path + "-" + name, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// nextFrame returns the next frame at a port, or "" if none arrives in time.
func nextFrame(t *testing.T, c *net.UnixConn, wait time.Duration) string {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(wait)); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 100)
	n, _ := c.Read(b) // 0 at the deadline
	return string(b[:n])
}

func TestFramesReachAllOthers(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl") // keep it short: a socket path is limited to 108 bytes
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	l, err := NewLAN(dir, "lan")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a, b, c := socket(t, l, "a"), socket(t, l, "b"), socket(t, l, "c")
	hub := &net.UnixAddr{Name: l.path, Net: "unixgram"}
	send := func(text string) {
		t.Helper()
		if _, err := a.WriteToUnix([]byte(text), hub); err != nil {
			t.Fatal(err)
		}
	}
	send("one")
	if x, y := nextFrame(t, b, 10*time.Second), nextFrame(t, c, 10*time.Second); x != "one" || y != "one" {
		t.Errorf("the other ports received %q and %q; want one", x, y)
	}
	l.Cut("b", true)
	send("two")
	if x := nextFrame(t, c, 10*time.Second); x != "two" {
		t.Errorf("c received %q; want two", x)
	}
	if x, y := nextFrame(t, b, 100*time.Millisecond), nextFrame(t, a, 100*time.Millisecond); x != "" || y != "" {
		t.Errorf("the disconnected port received %q and the sender %q; want nothing", x, y)
	}
	// Send more frames than a socket buffers. The hub must queue them.
	for range 100 {
		send("many")
	}
	for i := range 100 {
		if nextFrame(t, c, 10*time.Second) != "many" {
			t.Fatalf("frame %d is lost", i)
		}
	}
}
