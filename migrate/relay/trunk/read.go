package trunk

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	"bumpless/migrate/link"
)

// readFrames handles frames until the connection ends. It returns an error for a protocol violation or a broken
// connection.
func (t *trunk) readFrames(in io.Reader) error {
	z, err := link.NewDecompressor()
	if err != nil {
		return err
	}
	r := frameReader{in: in}
	for {
		f, err := r.read()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = t.handleFrame(f, z)
		}
		if err != nil {
			return err
		}
	}
}

// handleFrame processes one frame from the peer.
func (t *trunk) handleFrame(f frame, z *link.Decompressor) error {
	if f.kind == openFrame {
		return t.opened(f)
	}
	t.mu.Lock()
	s := t.streams[f.stream]
	var err error
	if s == nil && f.kind == ackFrame {
		err = t.refuse(f.stream, "unknown stream")
	}
	t.mu.Unlock()
	if s == nil {
		return err // the stream has already ended on this side
	}
	switch f.kind {
	case dataFrame:
		body, err := z.Open(link.Frame{Type: link.Pages, Codec: f.codec, Body: f.body})
		if err != nil {
			return err
		}
		if len(body) > PieceSize {
			return fmt.Errorf("a piece of %d bytes, at most %d are allowed", len(body), PieceSize)
		}
		return s.put(f.offset, body, false)
	case endFrame:
		return s.put(f.offset, nil, true)
	case ackFrame:
		if len(f.body) != 8 {
			return fmt.Errorf("an acknowledgement of %d bytes, want 8", len(f.body))
		}
		err := s.acknowledge(f.offset, min(binary.BigEndian.Uint64(f.body), math.MaxInt64))
		if s.over() {
			t.queueAck(s) // the goroutine that sends the acknowledgement also removes the finished stream
		}
		return err
	case resetFrame:
		t.mu.Lock()
		t.forget(s)
		t.mu.Unlock()
		s.fail(fmt.Errorf("the peer's relay: %.200q", f.body))
		return nil
	}
	return fmt.Errorf("unexpected frame of kind %d after HELLO", f.kind)
}

// refuse queues a reset frame for a stream that does not exist on this side. If too many such frames are queued because
// the peer is not reading, it returns an error, which closes the connection. The caller must hold t.mu.
func (t *trunk) refuse(stream uint32, why string) error {
	if len(t.resets) >= maxResets {
		return fmt.Errorf("the peer is not reading: %d stream resets are waiting to be sent", len(t.resets))
	}
	t.resets[stream] = why
	t.wakeControl()
	return nil
}

// opened handles an OPEN frame by creating the stream that the peer requests.
func (t *trunk) opened(f frame) error {
	var to Target
	if t.accept == nil {
		return errors.New("protocol violation: the accepting relay tried to open a stream")
	}
	if err := json.Unmarshal(f.body, &to); err != nil {
		return fmt.Errorf("read the target of a stream: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if f.stream <= t.last || t.isClosed() {
		return nil // a duplicate OPEN, or the trunk is closed
	}
	t.last = f.stream
	if len(t.streams) >= maxStreams {
		return t.refuse(f.stream, fmt.Sprintf("the relay already forwards the maximum of %d connections", maxStreams))
	}
	s := newStream(t, f.stream, to)
	t.streams[s.id] = s
	t.count.Store(int64(len(t.streams)))
	go t.accept(s)
	return nil
}
