package link

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// PageSize is the size of a guest memory page in bytes.
const PageSize = 4096

// MaxShortPages is the maximum number of pages in one batch that are sent as a difference from a cached page (Delta) or
// as a reference to one (Same). The receiver needs a full page of memory for each.
const MaxShortPages = 64

// maxZeroPages is the most zero pages in one batch.
const maxZeroPages = 1024

// Kind is the encoding of a page in a batch.
type Kind uint8

// The page encodings. Their values are part of the wire format. Keep and later encodings may be used only if both hosts
// have agreed on a page cache in their HELLO messages. Same and later encodings also require that the peer has
// announced its support there (LastKind).
const (
	Whole Kind = 0 // Data is the content
	Zero  Kind = 1 // all zero
	Keep  Kind = 2 // Data is the content, which both ends cache in this connection's Slot
	Delta Kind = 3 // Data is a delta against Slot, and the result replaces Slot
	Same  Kind = 4 // the page has the content that is stored in Slot
	Zeros Kind = 5 // this page and the next More pages are all zero, with this Version
)

// LastKind is the highest Kind that this release supports.
const LastKind = Zeros

// Slotted reports whether both ends store the content of a page with this encoding in the cache slot Page.Slot.
func (k Kind) Slotted() bool { return k == Keep || k == Delta }

// Page is one page in a batch.
type Page struct {
	Block   uint8
	Kind    Kind
	Index   uint32 // page number within the RAM block
	Version uint32
	Slot    uint32 // cache slot, for Keep, Delta and Same
	More    uint16 // number of further zero pages, for Zeros
	Data    []byte // PageSize bytes, or a delta; nil for Zero, Zeros and Same
}

// pageHead is the size of a page header in bytes: u8 block | u8 kind | u32 index | u32 version.
const pageHead = 10

// AppendPages appends the body of a batch to b: first all page headers, then all payloads. The payloads are:
//
//	Keep   u32 slot | content
//	Delta  u32 slot | u16 length | delta
//	Same   u32 slot
//	Zeros  u16 more
func AppendPages(b []byte, pages []Page) []byte {
	for _, p := range pages {
		b = append(b, p.Block, byte(p.Kind))
		b = binary.BigEndian.AppendUint32(b, p.Index)
		b = binary.BigEndian.AppendUint32(b, p.Version)
	}
	for _, p := range pages {
		switch p.Kind {
		case Keep, Same:
			b = binary.BigEndian.AppendUint32(b, p.Slot)
		case Delta:
			b = binary.BigEndian.AppendUint32(b, p.Slot)
			b = binary.BigEndian.AppendUint16(b, uint16(len(p.Data)))
		case Zeros:
			b = binary.BigEndian.AppendUint16(b, p.More)
		}
		b = append(b, p.Data...)
	}
	return b
}

// ReadPages decodes a batch of count pages. It reuses the memory of pages, and each page's Data points into body.
func ReadPages(body []byte, count int, pages []Page) ([]Page, error) {
	if count > maxZeroPages || len(body) < count*pageHead {
		return nil, fmt.Errorf("read pages: invalid batch of %d pages in %d bytes", count, len(body))
	}
	heads, data := body[:count*pageHead], body[count*pageHead:]
	pages = pages[:0]
	for i := range count {
		h := heads[i*pageHead:]
		p := Page{
			Block:   h[0],
			Kind:    Kind(h[1]),
			Index:   binary.BigEndian.Uint32(h[2:]),
			Version: binary.BigEndian.Uint32(h[6:]),
		}
		var err error
		if data, err = p.readData(data); err != nil {
			return nil, fmt.Errorf("read pages: page %d %w", i, err)
		}
		pages = append(pages, p)
	}
	if len(data) != 0 {
		return nil, errors.New("read pages: extra bytes after the last page")
	}
	return pages, nil
}

var errTruncated = errors.New("is truncated")

// readData decodes the page's payload from data, and returns the remaining bytes.
func (p *Page) readData(data []byte) (rest []byte, err error) {
	size := 0
	switch p.Kind {
	case Zero:
	case Whole:
		size = PageSize
	case Keep:
		size = PageSize
		p.Slot, data, err = readUint32(data)
	case Delta:
		if p.Slot, data, err = readUint32(data); err == nil {
			var n uint16
			n, data, err = readUint16(data)
			size = int(n)
		}
	case Same:
		p.Slot, data, err = readUint32(data)
	case Zeros:
		p.More, data, err = readUint16(data)
	default:
		return nil, fmt.Errorf("has the unknown kind %d", p.Kind)
	}
	if err != nil || len(data) < size {
		return nil, errTruncated
	}
	if p.Kind == Whole || p.Kind == Keep || p.Kind == Delta {
		p.Data = data[:size:size]
	}
	return data[size:], nil
}

func readUint32(b []byte) (n uint32, rest []byte, err error) {
	if len(b) < 4 {
		return 0, nil, errTruncated
	}
	return binary.BigEndian.Uint32(b), b[4:], nil
}

func readUint16(b []byte) (n uint16, rest []byte, err error) {
	if len(b) < 2 {
		return 0, nil, errTruncated
	}
	return binary.BigEndian.Uint16(b), b[2:], nil
}
