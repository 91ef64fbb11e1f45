package link

import (
	"encoding/binary"
	"fmt"
)

// TagSize is the size of a page's hash in bytes.
const TagSize = 16

// Seeded is the body of a SEED frame. Pages are numbered consecutively through all RAM blocks.
type Seeded struct {
	// End is the number of pages, from the first, that this frame and the earlier frames have dealt with.
	End uint64
	// Tags holds the hashes of the last pages before End. The destination has version 1 of each of these pages whose
	// hash is not zero. It has none of the other pages since the previous frame's End.
	Tags []byte
}

// First returns the number of the page to which the first hash belongs.
func (s Seeded) First() uint64 { return s.End - uint64(len(s.Tags)/TagSize) }

// Frame returns the SEED frame.
func (s Seeded) Frame() Frame {
	return Frame{Type: Seed, Body: append(binary.BigEndian.AppendUint64(nil, s.End), s.Tags...)}
}

// ReadSeeded parses the body of a SEED frame. Tags is a part of body.
func ReadSeeded(body []byte) (Seeded, error) {
	if len(body) < 8 || (len(body)-8)%TagSize != 0 {
		return Seeded{}, fmt.Errorf("a SEED frame of %d bytes, want 8 and %d for each page", len(body), TagSize)
	}
	s := Seeded{binary.BigEndian.Uint64(body), body[8:]}
	if uint64(len(s.Tags)/TagSize) > s.End {
		return Seeded{}, fmt.Errorf("a SEED frame with %d hashes for the first %d pages", len(s.Tags)/TagSize, s.End)
	}
	return s, nil
}
