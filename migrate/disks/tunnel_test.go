package disks

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/link/pairtest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tunnelled returns a tunnel over loopback. local and qemu are the two ends of its connection to QEMU, and peer is the
// other host's end of the tunnel.
func tunnelled(t *testing.T) (tun *tunnel, local, qemu net.Conn, peer link.Conn) {
	t.Helper()
	c, peer, raw := pairtest.Connect(t)
	tun, err := newTunnel(c, raw)
	must(t, err)
	local, qemu = net.Pipe()
	t.Cleanup(func() { peer.Cut(); tun.cut(); qemu.Close() })
	return tun, local, qemu, peer
}

func swap(t *testing.T, from io.Writer, to io.Reader, text string) {
	t.Helper()
	go func() { _, _ = io.WriteString(from, text) }() // the read below detects a failed write
	got := make([]byte, len(text))
	if _, err := io.ReadFull(to, got); err != nil || string(got) != text {
		t.Fatalf("%q arrived (%v); want %q", got, err, text)
	}
}

func TestTunnelForwardsBothWays(t *testing.T) {
	tun, local, qemu, peer := tunnelled(t)
	ended := make(chan error, 1)
	go func() { ended <- tun.forwardRequests(local) }()
	swap(t, peer, qemu, "greeting")
	swap(t, qemu, peer, "request")
	swap(t, peer, qemu, "answer")
	qemu.Close()
	select {
	case err := <-ended:
		if errors.Is(err, errStalled) {
			t.Errorf("forwardRequests() = %v; want the error of QEMU's closed connection", err)
		}
	case <-time.After(5 * time.Second):
		t.Fatal("the tunnel did not end when QEMU closed its connection")
	}
	if _, err := peer.Read(make([]byte, 1)); err == nil {
		t.Error("the peer's side is still open")
	}
}

func TestTunnelDetectsStalledRequest(t *testing.T) {
	for _, c := range []struct {
		name         string
		greet, asked bool
		stalls       bool
	}{
		{"no greeting", false, false, true},
		{"idle", true, false, false},
		{"a request without an answer", true, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			tun, local, qemu, peer := tunnelled(t)
			ended := make(chan error, 1)
			go func() { ended <- tun.forwardRequests(local) }()
			if c.greet {
				swap(t, peer, qemu, "greeting")
			}
			if c.asked {
				swap(t, qemu, peer, "request")
			}
			select {
			case err := <-ended:
				if !c.stalls || !errors.Is(err, errStalled) {
					t.Errorf("forwardRequests() ended unexpectedly with %v", err)
				}
			case <-time.After(stallTimeout + 2*time.Second):
				if c.stalls {
					t.Error("the stalled tunnel did not end")
				}
			}
		})
	}
}
