package trunk

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxPieces is the maximum number of chunks (pieces) that a stream may have in flight or waiting to be reordered. It
// bounds the memory for bookkeeping if the chunks are tiny.
const maxPieces = 4096

// Target holds the address that the peer connects a stream to, and the address of the original client.
type Target struct {
	Address string `json:"address"`
	From    string `json:"from"`
}

// piece is a part of a stream on its way to the peer.
type piece struct {
	s      *Stream
	offset uint64
	body   []byte // nil marks the end of the stream, and occupies one offset
	at     time.Time
}

func (p piece) length() uint64 { return max(1, uint64(len(p.body))) }

// Stream is the local end of one forwarded connection, with both its directions.
type Stream struct {
	t      *trunk
	id     uint32
	target Target

	mu      sync.Mutex
	changed sync.Cond
	err     error         // why it failed
	failed  chan struct{} // closed when err is set
	opened  bool          // the peer has acknowledged the stream, so the OPEN frame need not be sent again

	out outgoing
	in  incoming

	content, wire atomic.Int64 // bytes sent, before and after compression
}

// outgoing is the state of a stream's sending direction.
type outgoing struct {
	next, acked, granted uint64
	closed               bool
	pieces               []piece // unacknowledged pieces, in order
	reserved             int64   // bytes reserved from the shared Memory
}

func (o *outgoing) inFlight() int64 { return int64(o.next - o.acked) }

// incoming is the state of a stream's receiving direction.
type incoming struct {
	next, granted uint64
	held          map[uint64][]byte // received chunks that have not been delivered yet, by their offset
	heldBytes     uint64
	end           uint64 // offset of the stream's end; math.MaxUint64: not known yet
	finished      bool   // all was delivered
	reserved      int64
}

func newStream(t *trunk, id uint32, to Target) *Stream {
	s := &Stream{
		t:      t,
		id:     id,
		target: to,
		failed: make(chan struct{}),
		in:     incoming{held: map[uint64][]byte{}, end: math.MaxUint64},
	}
	s.changed.L = &s.mu
	return s
}

// fail ends the stream with err, unless it has already failed.
func (s *Stream) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}
	s.err = err
	close(s.failed)
	s.t.cfg.Memory.Give(s.out.reserved + s.in.reserved)
	s.out.reserved, s.in.reserved, s.in.held, s.out.pieces = 0, 0, nil, nil
	s.changed.Broadcast()
}

// Reset ends the stream on both sides.
func (s *Stream) Reset(why error) { s.t.reset(s, why) }

// Err returns the error that ended the stream, or nil if it has not failed.
func (s *Stream) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Send sends body as one chunk of the stream, and returns when one of the connections has taken it for sending. The
// caller must not modify body afterwards.
func (s *Stream) Send(body []byte) error {
	p, err := s.reserve(body)
	if err != nil {
		return err
	}
	select {
	case s.t.work <- p:
		return nil
	case <-s.failed:
		return s.err
	}
}

// CloseWrite ends the sending direction of the stream.
func (s *Stream) CloseWrite() error { return s.Send(nil) }

// CopyFrom sends everything that it reads from in, until EOF.
func (s *Stream) CopyFrom(in io.Reader) error {
	buffer := make([]byte, PieceSize)
	for {
		n, err := in.Read(buffer)
		if n > 0 {
			if err := s.Send(append([]byte(nil), buffer[:n]...)); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// reserve waits until the peer's receive window and this relay's memory limit allow sending body, and then assigns it
// an offset in the stream.
func (s *Stream) reserve(body []byte) (piece, error) {
	p := piece{s: s, body: body}
	n := p.length()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.err == nil && !s.out.closed && !s.room(n) {
		s.changed.Wait()
	}
	if s.err != nil {
		return p, s.err
	}
	if s.out.closed {
		return p, errors.New("the stream is closed for writing")
	}
	s.out.closed = body == nil
	p.offset = s.out.next
	s.out.next += n
	p.at = time.Now()
	s.out.pieces = append(s.out.pieces, p)
	s.content.Add(int64(len(body)))
	return p, nil
}

// room reports whether n more bytes may be in flight, and reserves shared memory for the part above minWindow.
func (s *Stream) room(n uint64) bool {
	o := &s.out
	under := o.inFlight() + int64(n)
	if len(o.pieces) >= maxPieces || o.next+n > o.granted || under > s.t.cfg.Memory.window() {
		return false
	}
	if more := under - minWindow - o.reserved; more > 0 {
		got := s.t.cfg.Memory.Take(more)
		o.reserved += got
		return got == more
	}
	return true
}

// Repeat keeps resending data whose acknowledgement is overdue, on any free connection, until done is closed. Call it
// while the guest is stopped. No further data follow the last segment then, so TCP would detect its loss only after a
// timeout, which would lengthen the downtime.
func (s *Stream) Repeat(done <-chan struct{}) {
	wait := s.t.roundTrip()*5/4 + repeatMargin
	ticker := time.NewTicker(wait)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-s.failed:
			return
		case <-ticker.C:
		}
		s.mu.Lock()
		late := slices.DeleteFunc(slices.Clone(s.out.pieces), func(p piece) bool { return time.Since(p.at) < wait })
		s.mu.Unlock()
		s.t.resend(late[:min(len(late), maxRepeated)])
	}
}

// Stream.Repeat resends a chunk if its acknowledgement takes repeatMargin longer than a round trip should. It resends
// at most maxRepeated chunks at a time, starting with the oldest, because those block the delivery of all later ones.
const (
	repeatMargin = 20 * time.Millisecond
	maxRepeated  = 32
)

// Target returns the target that the stream was opened with.
func (s *Stream) Target() Target { return s.target }

// Failed returns a channel that is closed when the stream fails. Err then returns the cause.
func (s *Stream) Failed() <-chan struct{} { return s.failed }

// RoundTrip returns the round-trip time of the control connection.
func (s *Stream) RoundTrip() time.Duration { return s.t.roundTrip() }

// Content returns the number of bytes that have been passed to Send.
func (s *Stream) Content() int64 { return s.content.Load() }

// LinkBytes returns the bytes sent on the data connections, after compression and without TLS and TCP overhead.
func (s *Stream) LinkBytes() int64 { return s.wire.Load() }

// acknowledge processes an acknowledgement from the peer. delivered is the offset up to which the peer has consumed the
// stream, and granted is the offset up to which this side may send.
func (s *Stream) acknowledge(delivered, granted uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := &s.out
	if delivered > o.next {
		return fmt.Errorf("the peer acknowledges byte %d of stream %d, but only %d were sent", delivered, s.id, o.next)
	}
	s.opened = true
	o.acked, o.granted = max(o.acked, delivered), max(o.granted, granted)
	done := 0
	for done < len(o.pieces) && o.pieces[done].offset+o.pieces[done].length() <= o.acked {
		done++
	}
	clear(o.pieces[:done]) // let the garbage collector free the bodies
	o.pieces = o.pieces[done:]
	if spare := o.reserved - max(0, o.inFlight()-minWindow); spare > 0 && s.err == nil {
		o.reserved -= spare
		s.t.cfg.Memory.Give(spare)
	}
	s.changed.Broadcast()
	return nil
}

// arrived reports whether the piece needs no resending, because it is acknowledged or its stream has failed.
func (p piece) arrived() bool {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	return p.s.err != nil || p.offset+p.length() <= p.s.out.acked
}

// InFlight returns the number of bytes that have been sent but not yet acknowledged.
func (s *Stream) InFlight() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.inFlight()
}

// put stores a received chunk of the stream. Chunks may arrive out of order or twice. An error means a protocol
// violation by the peer.
func (s *Stream) put(offset uint64, body []byte, end bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	in, n := &s.in, uint64(max(1, len(body)))
	switch _, twice := in.held[offset]; {
	case s.err != nil || offset+n <= in.next || twice:
		return nil // a duplicate, or the stream has failed
	case !end && len(body) == 0,
		offset+n > in.granted || offset+n < offset,
		in.heldBytes+n > in.granted-in.next,
		len(in.held) >= maxPieces:
		return fmt.Errorf("%d bytes at offset %d of stream %d are more than was granted (up to %d)",
			n, offset, s.id, in.granted)
	}
	if end {
		in.end = offset
	}
	in.held[offset] = append([]byte(nil), body...)
	in.heldBytes += n
	if offset == in.next {
		s.changed.Broadcast()
	}
	return nil
}

// CopyTo writes the received data to w in order, until the stream ends.
func (s *Stream) CopyTo(w io.Writer) error {
	for {
		body, err := s.receive()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			_, err = w.Write(body)
		}
		if err != nil {
			return err
		}
		s.delivered(uint64(len(body)))
	}
}

// receive returns the next piece, and io.EOF at the end.
func (s *Stream) receive() ([]byte, error) {
	body, err := s.await()
	if err == io.EOF {
		s.t.queueAck(s)
	}
	return body, err
}

func (s *Stream) await() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := &s.in
	for s.err == nil {
		body, there := in.held[in.next]
		switch {
		case there && in.next == in.end:
			in.next++
			in.finished = true
			s.t.cfg.Memory.Give(in.reserved) // release the unused window
			in.reserved = 0
			return nil, io.EOF
		case there:
			return body, nil // keep the piece until it is delivered, to detect duplicates
		}
		s.changed.Wait()
	}
	return nil, s.err
}

// delivered records that n received bytes were consumed. It acknowledges them and allows the peer to send more.
func (s *Stream) delivered(n uint64) {
	s.mu.Lock()
	if s.err == nil {
		delete(s.in.held, s.in.next)
		s.in.heldBytes -= n
		s.in.next += n
		s.grant()
	}
	s.mu.Unlock()
	s.t.queueAck(s)
}

// Begin allows the peer to start sending on the stream. Call it once the stream's target is connected.
func (s *Stream) Begin() {
	s.mu.Lock()
	s.grant()
	s.mu.Unlock()
	s.t.queueAck(s)
}

// grant extends the offset up to which the peer may send, as far as the memory limit allows. The caller must hold s.mu.
func (s *Stream) grant() {
	if s.err != nil {
		return
	}
	in, memory := &s.in, s.t.cfg.Memory
	if spare := in.reserved - max(0, int64(in.granted-in.next)-minWindow); spare > 0 {
		in.reserved -= spare
		memory.Give(spare)
	}
	want := memory.window()
	if streams := s.t.count.Load(); streams > 1 {
		want = max(minWindow, want/int64(streams))
	}
	more := int64(in.next) + want - int64(in.granted)
	if more <= 0 {
		return
	}
	own := max(0, min(more, minWindow-int64(in.granted-in.next)))
	got := memory.Take(more - own)
	in.reserved += got
	in.granted += uint64(own + got)
}

// over reports whether the stream has failed, or has ended in both directions.
func (s *Stream) over() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err != nil || s.in.finished && s.out.closed && s.out.inFlight() == 0
}
