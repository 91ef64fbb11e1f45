package datagram

import (
	"testing"
	"time"
)

func TestProbeFindsABlockedPathWithoutASession(t *testing.T) {
	run(t, echo, func(t *testing.T, n *network) {
		n.change(func() { n.loses = func(path string) bool { return path == "b" } })
		n.client.Probe(time.Minute)
		time.Sleep(time.Second)
		first := n.client.Probe(time.Minute)
		if first["a"].IsZero() || !first["b"].IsZero() || n.handshakes.Load() != 0 {
			t.Errorf("Probe() = %v after %d handshakes; want an answer only over a, and no handshake", first,
				n.handshakes.Load())
		}
		n.change(func() { n.loses = func(string) bool { return false } })
		n.client.Probe(time.Minute)
		time.Sleep(time.Second)
		if got := n.client.Probe(time.Minute); got["a"] != first["a"] || got["b"].IsZero() {
			t.Errorf("Probe() = %v; want an answer over b, and no new probe over a", got)
		}
	})
}
