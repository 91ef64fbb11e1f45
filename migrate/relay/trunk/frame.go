package trunk

import (
	"encoding/binary"
	"fmt"
	"io"

	"bumpless/migrate/link"
)

// wireVersion is the protocol version. A peer whose HELLO has a different version is rejected.
const wireVersion = 1

// kind is the type of a frame. Its values are part of the wire format.
type kind uint8

const (
	helloFrame kind = iota + 1 // JSON, hello; first on each connection, from both ends
	openFrame                  // opens a stream; the body is the Target to connect to, as JSON
	dataFrame                  // a piece of a stream, at offset
	endFrame                   // the stream ends at offset
	ackFrame                   // everything before offset was delivered; the body is the end of the send window, u64
	resetFrame                 // the stream has failed; the body is the reason
)

// headerSize is the size of a frame header in bytes:
//
//	u8 kind | u8 codec | u16 zero | u32 stream | u64 offset | u32 length of the body
const headerSize = 20

// PieceSize is the most that a stream sends at once, in bytes.
const PieceSize = 64 << 10

// maxControl is the size limit, in bytes, of the body of every frame except dataFrame.
const maxControl = 4 << 10

// frame is one message on a trunk connection. Its body is valid until the next read.
type frame struct {
	kind   kind
	codec  link.Codec
	stream uint32
	offset uint64
	body   []byte
}

func appendFrame(b []byte, f frame) []byte {
	b = append(b, byte(f.kind), byte(f.codec), 0, 0)
	b = binary.BigEndian.AppendUint32(b, f.stream)
	b = binary.BigEndian.AppendUint64(b, f.offset)
	b = binary.BigEndian.AppendUint32(b, uint32(len(f.body)))
	return append(b, f.body...)
}

// frameReader reads the frames of one connection.
type frameReader struct {
	in   io.Reader
	body []byte
}

func (r *frameReader) read() (frame, error) {
	var head [headerSize]byte
	if _, err := io.ReadFull(r.in, head[:]); err != nil {
		return frame{}, err
	}
	f := frame{
		kind:   kind(head[0]),
		codec:  link.Codec(head[1]),
		stream: binary.BigEndian.Uint32(head[4:]),
		offset: binary.BigEndian.Uint64(head[8:]),
	}
	n, limit := int64(binary.BigEndian.Uint32(head[16:])), int64(maxControl)
	switch f.kind {
	case helloFrame, openFrame, ackFrame, resetFrame, endFrame:
	case dataFrame:
		limit = PieceSize
	default:
		return frame{}, fmt.Errorf("read frame: unknown kind %d", f.kind)
	}
	if n > limit {
		return frame{}, fmt.Errorf("read frame of kind %d: a body of %d bytes, at most %d are allowed",
			f.kind, n, limit)
	}
	if int64(cap(r.body)) < n {
		r.body = make([]byte, limit)
	}
	f.body = r.body[:n]
	if _, err := io.ReadFull(r.in, f.body); err != nil {
		return frame{}, fmt.Errorf("read frame of kind %d: its body: %w", f.kind, err)
	}
	return f, nil
}
