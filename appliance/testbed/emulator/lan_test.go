package emulator

import (
	"net"
	"os"
	"testing"
	"time"
)

// socket stands for a machine's port.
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

// heard is the next frame at a port, "" when none comes.
func heard(t *testing.T, c *net.UnixConn, wait time.Duration) string {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(wait)); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 100)
	n, _ := c.Read(b) // 0 at the deadline
	return string(b[:n])
}

func TestFramesReachAllOthers(t *testing.T) {
	dir, err := os.MkdirTemp("", "bl") // a socket's path is short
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
	if x, y := heard(t, b, 10*time.Second), heard(t, c, 10*time.Second); x != "one" || y != "one" {
		t.Errorf("the others heard %q and %q; want one", x, y)
	}
	l.Cut("b", true)
	send("two")
	if x := heard(t, c, 10*time.Second); x != "two" {
		t.Errorf("c heard %q; want two", x)
	}
	if x, y := heard(t, b, 100*time.Millisecond), heard(t, a, 100*time.Millisecond); x != "" || y != "" {
		t.Errorf("a cut cable carries %q, and the sender hears %q", x, y)
	}
	// More than a socket takes at once: they wait.
	for range 100 {
		send("many")
	}
	for i := range 100 {
		if heard(t, c, 10*time.Second) != "many" {
			t.Fatalf("frame %d is lost", i)
		}
	}
}
