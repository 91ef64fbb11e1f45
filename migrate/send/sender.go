// Package send sends a migrating guest's memory over several connections concurrently. It picks the next pages, encodes
// each in full, as a delta or as a reference to an equal content, and compresses them in batches.
package send

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"bumpless/migrate/link"
)

// Sender writes to all connections of a move. One goroutine per connection takes batches of pages from the table. All
// other frames go over connection 0.
type Sender struct {
	conns []*outlet
	meter *link.Meter
	level *levelController // nil if pages are not compressed
	kept  []*contentCache  // each connection's cache of sent page contents; set by Start

	lag    *lag // nil if the destination does not answer PING
	shrunk shrinkage
	failed chan error // the first failure
	wait   sync.WaitGroup
}

// outlet is the sending side of one connection. mu keeps frames from interleaving.
type outlet struct {
	mu   sync.Mutex
	conn link.Conn
	out  *link.Writer
}

func newOutlet(c link.Conn) *outlet { return &outlet{conn: c, out: link.NewWriter(c)} }

// New returns a Sender for the connections. If compress is true, pages are compressed and may be sent as deltas.
func New(conns []link.Conn, meter *link.Meter, compress bool) *Sender {
	s := &Sender{meter: meter, failed: make(chan error, 1)}
	if compress {
		s.level = newLevelController()
	}
	for _, c := range conns {
		s.conns = append(s.conns, newOutlet(c))
	}
	return s
}

// Control writes one frame over connection 0.
func (s *Sender) Control(f link.Frame) error { return s.ControlWithin(f, link.WriteTimeout) }

// ControlWithin is like Control, but with the given write timeout.
func (s *Sender) ControlWithin(f link.Frame, wait time.Duration) error {
	return s.conns[0].write(f, wait)
}

// ExtendWrites restarts the timeout of the writes that are in progress.
func (s *Sender) ExtendWrites() {
	for _, o := range s.conns {
		_ = o.conn.SetWriteDeadline(time.Now().Add(link.WriteTimeout)) // fails only if the connection is closed
	}
}

// Connections returns the number of connections.
func (s *Sender) Connections() int { return len(s.conns) }

// Failure returns a channel that receives the first error of any connection.
func (s *Sender) Failure() <-chan error { return s.failed }

func (o *outlet) write(f link.Frame, wait time.Duration) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.conn.SetWriteDeadline(time.Now().Add(wait)); err != nil {
		return fmt.Errorf("write %s frame: %w", f.Type, err)
	}
	return o.out.Write(f)
}

// Start starts one goroutine per connection that sends batches of pages from the table. slots is the number of sent
// pages that each connection caches, and last is the highest page encoding that the destination supports.
func (s *Sender) Start(t *Table, slots int, last link.Kind) {
	if s.level == nil {
		last = link.Whole // a policy without compression is the baseline for comparisons, so it sends only full pages
	}
	t.carry(len(s.conns), slots > 0, last)
	for range s.conns {
		s.kept = append(s.kept, newContentCache(slots, last >= link.Same))
	}
	for i, o := range s.conns {
		s.wait.Add(1)
		go func() {
			defer s.wait.Done()
			if err := s.run(i, o, t); err != nil {
				s.fail(err)
				t.Close()
			}
		}()
	}
}

func (s *Sender) fail(err error) {
	select {
	case s.failed <- err:
	default: // only the first error is kept
	}
}

func (s *Sender) run(connection int, o *outlet, t *Table) error {
	compressor, err := link.NewCompressor()
	if err != nil {
		return err
	}
	var b batch
	var body []byte
	for {
		if err := t.probe(connection, s.kept[connection]); err != nil {
			return err
		}
		ok, err := t.take(connection, &b)
		if err != nil {
			return err
		}
		if !ok {
			return nil
		}
		begun := time.Now()
		if err := s.collect(connection, t, &b); err != nil {
			return err
		}
		content := len(b.at) * link.PageSize
		body = link.AppendPages(body[:0], b.pages)
		f := link.Frame{Type: link.Pages, Count: uint16(len(b.pages)), Body: body}
		var compressing time.Duration
		if s.level != nil {
			f.Body, f.Codec, compressing = s.level.compress(compressor, body)
		}
		b.behind = o.conn.NotSent() > 0
		err = o.write(f, link.WriteTimeout)
		b.body, b.packed = len(body), len(f.Body)
		if content > 0 {
			s.shrunk.add(content, len(f.Body))
		}
		if more := t.put(&b); more && s.level != nil {
			s.level.sent(len(s.conns), len(body), len(f.Body), compressing, time.Since(begun), b.behind)
		}
		if err != nil {
			return link.Broken(err)
		}
	}
}

// collect replaces the batch's pages by deltas or references to cached pages where possible, and fills the room that
// this frees with more pages.
func (s *Sender) collect(connection int, t *Table, b *batch) error {
	for {
		s.kept[connection].rememberAndShorten(b)
		if added, err := t.more(connection, b); !added || err != nil {
			return err
		}
	}
}

// Barrier sends a BARRIER frame on every connection to mark that all pages of a round have been written.
func (s *Sender) Barrier(round uint32) error {
	for _, o := range s.conns {
		f := link.Frame{Type: link.Barrier, Body: binary.BigEndian.AppendUint32(nil, round)}
		if err := o.write(f, link.WriteTimeout); err != nil {
			return err
		}
	}
	return nil
}

// shrinkage tracks the recent ratio of bytes written to content bytes. Only recent data counts, because pages that are
// sent again go as deltas and shrink more than in their first transfer.
type shrinkage struct {
	mu              sync.Mutex
	content, packed float64 // in bytes; older data has exponentially less weight
	total           int64   // bytes of content since the move began
}

// shrinkageMemory is the amount of content, in bytes, after which the older data's weight is halved.
const shrinkageMemory = 8 << 20

func (s *shrinkage) add(content, packed int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.content += float64(content); s.content > shrinkageMemory {
		s.content, s.packed = s.content/2, s.packed/2
	}
	s.packed += float64(packed)
	s.total += int64(content)
}

func (s *shrinkage) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.content, s.packed = 0, 0
}

func (s *shrinkage) ratio() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.content == 0 {
		return 1
	}
	return s.packed / s.content
}

// Ratio returns the recent ratio of bytes written to content bytes.
func (s *Sender) Ratio() float64 { return s.shrunk.ratio() }

// ForgetRatio resets the measured compression ratio. Call it when the following pages will compress differently from
// those already sent.
func (s *Sender) ForgetRatio() { s.shrunk.forget() }

// ContentSent returns the total size in bytes of the pages sent, before deltas and compression.
func (s *Sender) ContentSent() int64 {
	s.shrunk.mu.Lock()
	defer s.shrunk.mu.Unlock()
	return s.shrunk.total
}

// Unsent returns the number of bytes in the kernel's send queues of all connections.
func (s *Sender) Unsent() (n int64) {
	for _, o := range s.conns {
		n += o.conn.Unsent()
	}
	return n
}

// Stalled returns the peer address of a connection with more than allowed consecutive TCP timeouts, or "" if none.
func (s *Sender) Stalled(allowed int) string {
	for _, p := range s.paths() {
		if p.unanswered > allowed {
			return p.to.String()
		}
	}
	return ""
}

// roundTrips is the number of network round trips while the guest is stopped. The destination answers the memory digest
// with READY, and then COMMIT with RUNNING.
const roundTrips = 2

// Waits returns the time that network round trips add to the guest's downtime.
func (s *Sender) Waits() (d time.Duration) {
	for _, o := range s.conns[:min(1, len(s.conns))] { // control frames go over connection 0
		d = roundTrips * o.conn.RoundTrip()
	}
	return d
}

// Shrink reduces the connections' send buffers, so that data written from now on does not queue in the kernel.
func (s *Sender) Shrink() {
	for _, o := range s.conns {
		_ = o.conn.Shrink() // a failure only adds a few milliseconds of downtime
	}
}

// Abort closes all connections immediately, which unblocks any writer. It skips the TLS shutdown, which would write.
func (s *Sender) Abort() {
	for _, o := range s.conns {
		o.conn.Cut()
	}
}
