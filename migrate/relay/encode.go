package relay

import (
	"encoding/binary"

	"bumpless/migrate/link"
	"bumpless/migrate/relay/trunk"
	"bumpless/migrate/stream"
)

// encoder writes pages in the format of QEMU's migration stream (package stream), and sends the output to the peer
// relay in chunks (pieces) of up to trunk.PieceSize bytes.
//
// It opens a RAM section for the first page, and closes it before any other item. It may write a page as a delta in
// QEMU's XBZRLE format, which QEMU accepts even if that capability is not set at the destination.
type encoder struct {
	send    func([]byte) error
	piece   []byte
	blocks  []stream.Block
	section uint32
	open    bool
	block   int // the RAM block of the last page written, or -1
	scratch []byte

	whole, zeros, equal, deltas int64 // page counts by encoding
}

// Markers and page flags of QEMU's migration stream (migration/savevm.h, migration/ram.c).
const (
	openPart     = 0x02
	openLast     = 0x03
	footerByte   = 0x7e
	flagZero     = 0x02
	flagPage     = 0x08
	flagEnd      = 0x10
	flagContinue = 0x20
	flagDelta    = 0x40
	deltaForm    = 1
)

func newEncoder(send func([]byte) error) *encoder { return &encoder{send: send, block: -1} }

// write appends b to the output buffer, and sends the buffer to the peer relay whenever it is full.
func (e *encoder) write(b []byte) error {
	for len(b) > 0 {
		if e.piece == nil {
			e.piece = make([]byte, 0, trunk.PieceSize)
		}
		n := min(len(b), trunk.PieceSize-len(e.piece))
		e.piece, b = append(e.piece, b[:n]...), b[n:]
		if len(e.piece) == trunk.PieceSize {
			if err := e.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush sends the output buffer to the peer relay, even if it is not full.
func (e *encoder) flush() error {
	if len(e.piece) == 0 {
		return nil
	}
	b := e.piece
	e.piece = nil
	return e.send(b)
}

// raw forwards an item other than a page, unchanged and immediately.
func (e *encoder) raw(r stream.Item) error {
	if r.Kind == stream.RAMStart {
		e.blocks, e.section = r.Blocks, binary.BigEndian.Uint32(r.Raw[1:])
	}
	if err := e.closeSection(); err != nil {
		return err
	}
	if err := e.write(r.Raw); err != nil {
		return err
	}
	return e.flush()
}

func (e *encoder) openSection(form byte) error {
	if e.open {
		return nil
	}
	e.open = true
	return e.write(binary.BigEndian.AppendUint32([]byte{form}, e.section))
}

func (e *encoder) closeSection() error {
	if !e.open {
		return nil
	}
	e.open = false
	b := append(binary.BigEndian.AppendUint64(nil, flagEnd), footerByte)
	return e.write(binary.BigEndian.AppendUint32(b, e.section))
}

// finishBatch closes the section and sends all buffered data, so that the destination can process them while the
// encoder is idle.
func (e *encoder) finishBatch() error {
	if err := e.closeSection(); err != nil {
		return err
	}
	return e.flush()
}

// end writes the final RAM section of QEMU's migration stream, which marks the end of the guest's memory. The device
// state follows.
func (e *encoder) end() error {
	if err := e.closeSection(); err != nil {
		return err
	}
	if err := e.openSection(openLast); err != nil {
		return err
	}
	return e.closeSection()
}

// head encodes a page header: the offset and the flags, and the block's name if the previous page was in another block.
func (e *encoder) head(at pageID, flags uint64) []byte {
	b := binary.BigEndian.AppendUint64(e.scratch[:0], at.offset()|flags)
	if at.block() == e.block {
		b[7] |= flagContinue
		return b
	}
	e.block = at.block()
	name := e.blocks[e.block].Name
	return append(append(b, byte(len(name))), name...)
}

// page writes a page. data is its content, or nil for a zero page. base is the content that the destination has, or
// nil if that is unknown.
func (e *encoder) page(at pageID, data, base *page) error {
	if data != nil && base != nil && *data == *base {
		e.equal++
		return nil
	}
	if err := e.openSection(openPart); err != nil {
		return err
	}
	if data == nil {
		e.zeros++
		e.scratch = append(e.head(at, flagZero), 0)
		return e.write(e.scratch)
	}
	if base != nil {
		block := e.block
		b := append(e.head(at, flagDelta), deltaForm, 0, 0)
		if d, ok := link.AppendDelta(b, base[:], data[:]); ok {
			e.deltas++
			binary.BigEndian.PutUint16(d[len(b)-2:], uint16(len(d)-len(b)))
			e.scratch = d
			return e.write(d)
		}
		e.block = block
	}
	e.whole++
	e.scratch = e.head(at, flagPage)
	if err := e.write(e.scratch); err != nil {
		return err
	}
	return e.write(data[:])
}

// delta writes a page that the source QEMU has already encoded as a delta.
func (e *encoder) delta(at pageID, delta []byte) error {
	if err := e.openSection(openPart); err != nil {
		return err
	}
	e.deltas++
	b := append(e.head(at, flagDelta), deltaForm)
	b = binary.BigEndian.AppendUint16(b, uint16(len(delta)))
	e.scratch = b
	if err := e.write(b); err != nil {
		return err
	}
	return e.write(delta)
}

// resume prepares the output for forwarding the rest of the source's stream unchanged. It makes the destination's QEMU
// expect the same context as the source's stream has at this point. inPages is true inside a RAM section, last is true
// in the final RAM section, and block is the RAM block of the source's previous page.
func (e *encoder) resume(inPages, last bool, block int) error {
	if err := e.closeSection(); err != nil || !inPages {
		return err
	}
	form := byte(openPart)
	if last {
		form = openLast
	}
	if err := e.openSection(form); err != nil {
		return err
	}
	e.open = false // the source's own bytes will close the section
	if block < 0 || block == e.block {
		return nil
	}
	// The source's next page may omit the name of its RAM block. Select that block at the destination with an empty
	// delta, which changes no page.
	return e.write(append(e.head(newPageID(block, 0), flagDelta), deltaForm, 0, 0))
}
