package trunk

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"bumpless/migrate/link"
)

// writeData sends chunks of all streams on one data connection. When the connection breaks, its unacknowledged chunks
// are resent on the others.
func (t *trunk) writeData(c link.Conn, broken <-chan struct{}) error {
	z, err := link.NewCompressor()
	if err != nil {
		return err
	}
	t.carries(c, true)
	defer t.carries(c, false)
	var sent []piece
	defer func() {
		go t.resend(sent)
	}()
	var buffer []byte
	pruneAt := leastSent
	for {
		var p piece
		select {
		case p = <-t.work:
		case <-broken:
			return nil
		case <-t.closed:
			return nil
		}
		// Check each chunk, because an old one of a stalled stream must not keep later ones listed.
		if len(sent) >= pruneAt {
			sent = slices.DeleteFunc(sent, piece.arrived)
			pruneAt = max(leastSent, 2*len(sent))
		}
		if p.arrived() {
			continue
		}
		sent = append(sent, p)
		buffer = packPiece(buffer[:0], p, z, effort(c))
		if err := c.WriteAtOnce(buffer); err != nil {
			return fmt.Errorf("send data: %w", err)
		}
		p.s.wire.Add(int64(len(buffer)))
	}
}

// Each connection keeps a list of the chunks that it has sent. leastSent is the minimum length of that list at which
// the acknowledged chunks are removed from it.
const leastSent = 16

// resend queues the unacknowledged pieces of list again, for any free connection.
func (t *trunk) resend(list []piece) {
	for _, p := range list {
		if p.arrived() {
			continue
		}
		select {
		case t.work <- p:
		case <-p.s.failed:
		case <-t.closed:
			return
		}
	}
}

// If a connection has fewer than idle bytes waiting in the kernel, the CPU is the bottleneck, not the link. Data are
// then sent uncompressed, because compression would slow the stream down.
const idle = 16 << 10

func effort(c link.Conn) link.Effort {
	if c.NotSent() < idle {
		return link.None
	}
	return link.Quick
}

func packPiece(b []byte, p piece, z *link.Compressor, e link.Effort) []byte {
	f := frame{kind: dataFrame, stream: p.s.id, offset: p.offset}
	if p.body == nil {
		f.kind = endFrame
		return appendFrame(b, f)
	}
	f.body, f.codec = z.Compress(p.body, e)
	return appendFrame(b, f)
}

// writeControl sends ACKs and resets on the control connection. It starts with the state of every stream, because the
// previous control connection may have lost frames.
func (t *trunk) writeControl(c link.Conn, broken <-chan struct{}) error {
	t.mu.Lock()
	for _, s := range t.streams {
		t.answers[s] = true
	}
	t.wakeControl()
	t.mu.Unlock()
	t.trip.Store(int64(c.RoundTrip()))
	var buffer []byte
	for {
		select {
		case <-t.controlReady:
		case <-broken:
			return nil
		case <-t.closed:
			return nil
		}
		var err error
		if buffer, err = t.pendingFrames(buffer[:0]); err != nil {
			return err
		}
		if len(buffer) == 0 {
			continue
		}
		if err := c.WriteAtOnce(buffer); err != nil {
			t.wakeControl()
			return fmt.Errorf("send control frames: %w", err)
		}
	}
}

// pendingFrames appends the queued control frames to b, and clears the queues.
func (t *trunk) pendingFrames(b []byte) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Sort by stream ID, because the peer ignores an OPEN with a lower ID than the previous one.
	list := slices.SortedFunc(maps.Keys(t.answers), func(a, b *Stream) int { return cmp.Compare(a.id, b.id) })
	clear(t.answers)
	for _, s := range list {
		s.mu.Lock()
		opened, failed, next, granted := s.opened, s.err != nil, s.in.next, s.in.granted
		s.mu.Unlock()
		if failed {
			continue // a reset frame reports the failure
		}
		if t.accept == nil && !opened {
			to, err := json.Marshal(s.target)
			if err != nil {
				return nil, err
			}
			b = appendFrame(b, frame{kind: openFrame, stream: s.id, body: to})
		}
		b = appendFrame(b, frame{
			kind:   ackFrame,
			stream: s.id,
			offset: next,
			body:   binary.BigEndian.AppendUint64(nil, granted),
		})
		if s.over() {
			t.forget(s)
		}
	}
	for id, why := range t.resets {
		delete(t.resets, id)
		b = appendFrame(b, frame{kind: resetFrame, stream: id, body: []byte(why[:min(len(why), maxControl)])})
	}
	return b, nil
}
