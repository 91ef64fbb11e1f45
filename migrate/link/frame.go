package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Version is the version of the migration protocol, which is independent of the release. A peer whose first message
// (Hello) has a different version is rejected.
const Version = 1

// Type is the type of a frame.
type Type uint8

// The frame types. S->D frames go from the source to the destination, and D->S frames go back.
const (
	Hello    Type = iota + 1 // both: JSON, first on each connection
	Config                   // S->D: the migration stream's header and machine type
	Command                  // S->D: a command from QEMU's migration stream
	RAMStart                 // S->D: the list of RAM blocks
	Pages                    // S->D: a batch of pages
	Barrier                  // S->D: all pages on this connection have been sent; the body is a u32 round number
	Tail                     // S->D: device state
	Digest                   // S->D: 16-byte digest of the guest's memory; the source has sent everything
	Ready                    // D->S: the guest is loaded; the body is the destination's 16-byte memory digest
	Commit                   // S->D: start the guest
	Running                  // D->S: the guest is running
	Abort                    // both: the reason as text; Count is LinkBroke, Refusal or 0
	Ping                     // S->D: a u64 that the destination returns in Pong
	Pong                     // D->S: the hypervisor has read all data that preceded the Ping
	Move                     // S->D: the standby becomes a move
	Seed                     // D->S: the hashes of pages that the destination already has; see Seeded
	Padding                  // S->D: bytes without meaning, which measure the link's rate

	Allocating // D->S: the allocation of the guest's memory has made progress
	Allocated  // D->S: the guest's memory is allocated
)

var names = [...]string{
	"", "HELLO", "CONFIG", "COMMAND", "RAM-START", "PAGES", "BARRIER", "TAIL",
	"DIGEST", "READY", "COMMIT", "RUNNING", "ABORT", "PING", "PONG", "MOVE", "SEED", "PADDING",
	"ALLOCATING", "ALLOCATED",
}

func (t Type) String() string {
	if int(t) < len(names) && t > 0 {
		return names[t]
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// Values of Count in an ABORT frame. 0 means any other cause.
const (
	LinkBroke = 1 // a connection broke; a retry over another LAN may succeed
	Refusal   = 2 // the destination cannot accept the guest; a retry would fail too
)

const headerSize = 8

// Size limits of a frame's body, in bytes.
const (
	maxControl = 64 << 10
	maxBatch   = 256 << 10 // of pages, compressed or not
	maxTail    = 64 << 20
)

func bound(t Type) int {
	switch t {
	case Pages:
		return maxBatch
	case Tail:
		return maxTail
	}
	return maxControl
}

// Frame is one message on a link. Body is valid until the next Read on its connection.
type Frame struct {
	Type  Type
	Codec Codec
	Count uint16 // the number of pages in a batch, or the cause of an ABORT
	Body  []byte
}

// ErrTooLong is returned for a frame whose size exceeds the limit for its type.
var ErrTooLong = errors.New("the frame is too long")

// Writer writes frames. It reuses its buffer, because thousands of pages are sent per second. It is not safe for
// concurrent use.
type Writer struct {
	out    io.Writer
	buffer []byte
}

// gatherer is a writer that can buffer several writes and flush them together. Conn implements it, because TLS writes
// each 16 KiB record separately.
type gatherer interface {
	gather()
	flush() error
}

// NewWriter returns a Writer that writes to out.
func NewWriter(out io.Writer) *Writer { return &Writer{out: out} }

// longBody is the body size in bytes from which a second write is cheaper than copying the body.
const longBody = 8 << 10

// Write writes one frame.
func (w *Writer) Write(f Frame) error {
	if len(f.Body) > bound(f.Type) {
		return fmt.Errorf("write %s frame of %d bytes: %w", f.Type, len(f.Body), ErrTooLong)
	}
	if err := w.write(f); err != nil {
		return fmt.Errorf("write %s frame: %w", f.Type, err)
	}
	return nil
}

func (w *Writer) write(f Frame) error {
	w.buffer = append(w.buffer[:0], make([]byte, headerSize)...)
	putHeader(w.buffer, f)
	if len(f.Body) < longBody {
		w.buffer = append(w.buffer, f.Body...)
		_, err := w.out.Write(w.buffer)
		return err
	}
	g, gathers := w.out.(gatherer)
	if gathers {
		g.gather()
	}
	_, err := w.out.Write(w.buffer)
	if err == nil {
		_, err = w.out.Write(f.Body)
	}
	if gathers {
		err = errors.Join(err, g.flush())
	}
	return err
}

// Write writes one frame to w. Use a Writer for many frames.
func Write(w io.Writer, f Frame) error { return NewWriter(w).Write(f) }

func putHeader(b []byte, f Frame) {
	b[0], b[1] = byte(f.Type), byte(f.Codec)
	binary.BigEndian.PutUint16(b[2:], f.Count)
	binary.BigEndian.PutUint32(b[4:], uint32(len(f.Body)))
}

// Reader reads frames from one connection.
type Reader struct {
	in     io.Reader
	buffer []byte
}

// NewReader returns a Reader that reads from in, which should be buffered.
func NewReader(in io.Reader) *Reader { return &Reader{in: in} }

// Read returns the next frame. It allocates memory as data arrive, so a forged length in a header costs little.
func (r *Reader) Read() (Frame, error) {
	var head [headerSize]byte
	if _, err := io.ReadFull(r.in, head[:]); err != nil {
		if err == io.EOF {
			return Frame{}, err
		}
		return Frame{}, fmt.Errorf("read frame header: %w", err)
	}
	f := Frame{Type: Type(head[0]), Codec: Codec(head[1]), Count: binary.BigEndian.Uint16(head[2:])}
	n := int(binary.BigEndian.Uint32(head[4:]))
	if f.Type == 0 || int(f.Type) >= len(names) {
		return Frame{}, fmt.Errorf("read frame: unknown %s", f.Type)
	}
	if n > bound(f.Type) {
		return Frame{}, fmt.Errorf("read %s frame of %d bytes, at most %d are allowed: %w",
			f.Type, n, bound(f.Type), ErrTooLong)
	}
	body, err := r.body(n)
	if err != nil {
		return Frame{}, fmt.Errorf("read %s frame: %w", f.Type, err)
	}
	f.Body = body
	return f, nil
}

func (r *Reader) body(n int) ([]byte, error) {
	const step = 1 << 20
	for have := 0; have < n; {
		want := min(n, have+step)
		if cap(r.buffer) < want {
			grown := make([]byte, want)
			copy(grown, r.buffer[:have])
			r.buffer = grown
		}
		r.buffer = r.buffer[:cap(r.buffer)]
		if _, err := io.ReadFull(r.in, r.buffer[have:want]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		have = want
	}
	return r.buffer[:n], nil
}
