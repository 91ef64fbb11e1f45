package trunk

import (
	"bytes"
	"io"
	"testing"

	"bumpless/migrate/link"
)

// FuzzFrames checks that no input from a peer causes a panic, or makes a stream buffer more data than it has allowed
// the peer to send.
func FuzzFrames(f *testing.F) {
	open := appendFrame(nil, frame{kind: openFrame, stream: 1, body: []byte(`{"address":"127.0.0.1:1"}`)})
	f.Add(open)
	f.Add(appendFrame(open, frame{kind: dataFrame, stream: 1, body: []byte("data")}))
	f.Add(appendFrame(appendFrame(open, frame{kind: endFrame, stream: 1, offset: 4}),
		frame{kind: ackFrame, stream: 1, body: make([]byte, 8)}))
	f.Add(appendFrame(open, frame{kind: resetFrame, stream: 1, body: []byte("why")}))
	f.Add(appendFrame(open, frame{kind: dataFrame, codec: link.Zstd, stream: 1, body: []byte{0x28, 0xb5, 0x2f, 0xfd}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		cfg := testConfig()
		trunk := newTrunk(cfg, func(s *Stream) { s.Begin() })
		_ = trunk.readFrames(bytes.NewReader(b))
		for _, s := range trunk.streams {
			if s.in.heldBytes > uint64(cfg.Memory.window()) {
				t.Errorf("%d bytes are held", s.in.heldBytes)
			}
		}
		trunk.close(io.EOF)
	})
}
