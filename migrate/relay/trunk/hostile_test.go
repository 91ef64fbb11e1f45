package trunk

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"bumpless/migrate/link"
)

// A peer that refers to unknown streams and never reads the replies must not use unbounded memory.
func TestUnreadResetsAreBounded(t *testing.T) {
	for name, f := range map[string]frame{
		"ACK":  {kind: ackFrame, body: make([]byte, 8)},
		"OPEN": {kind: openFrame, body: []byte("{}")},
	} {
		trunk := newTrunk(testConfig(), func(*Stream) {})
		var b []byte
		for id := range uint32(100_000) {
			f.stream = id + 1
			b = appendFrame(b, f)
		}
		if err := trunk.readFrames(bytes.NewReader(b)); err == nil || len(trunk.resets) > maxResets {
			t.Errorf("%s: readFrames() = %v, and %d answers wait; want an error and %d at most",
				name, err, len(trunk.resets), maxResets)
		}
		trunk.close(io.EOF)
	}
}

func TestConnectionCountIsBounded(t *testing.T) {
	a := NewAcceptor(testConfig(), nil)
	for i := range 10 * MaxConnections {
		if _, err := a.find("one"); err != nil {
			if i <= MaxConnections {
				t.Errorf("connection %d is refused: %v", i+1, err)
			}
			return
		}
	}
	t.Error("a peer may make any number of connections")
}

// An authenticated peer that violates the protocol loses its connection. Other streams must not be affected.
func TestProtocolViolationIsolated(t *testing.T) {
	p := newPair(t, digest)
	open := appendFrame(nil, frame{kind: openFrame, stream: 1, body: []byte("{}")})
	for name, frames := range map[string][]byte{
		"an unknown kind":          {99, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		"a body of 4 GiB":          {3, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 255, 255},
		"a target that is no JSON": appendFrame(nil, frame{kind: openFrame, stream: 1, body: []byte("{")}),
		"data that was not granted": appendFrame(bytes.Clone(open),
			frame{kind: dataFrame, stream: 1, offset: 1 << 50, body: []byte("x")}),
		"an answer to what was not sent": appendFrame(bytes.Clone(open),
			frame{kind: ackFrame, stream: 1, offset: 1 << 50, body: make([]byte, 8)}),
	} {
		raw, err := net.Dial("tcp", p.cfg.Peer)
		must(t, err)
		c, err := link.Client(raw.(*net.TCPConn), p.cfg.TLS, "far", new(link.Meter))
		must(t, err)
		must(t, c.SetDeadline(time.Now().Add(10*time.Second)))
		must(t, c.HandshakeContext(context.Background()))
		_, err = exchange(c, hello{Version: wireVersion, Trunk: "hostile", Index: 1})
		must(t, err)
		must(t, c.WriteAtOnce(frames))
		if _, err := io.Copy(io.Discard, c); errors.Is(err, context.DeadlineExceeded) || isTimeout(err) {
			t.Errorf("%s: the connection is still open", name)
		}
		raw.Close()
	}
	p.send(t, make([]byte, 1<<20))
}

func isTimeout(err error) bool {
	var n net.Error
	return errors.As(err, &n) && n.Timeout()
}
