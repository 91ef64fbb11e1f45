package stream

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Writer produces a migration stream for the destination's QEMU. It forwards the source's configuration, commands and
// list of RAM blocks unchanged. Pages may be written in any order, and the last version of a page wins.
type Writer struct {
	out     *bufio.Writer
	blocks  []Block
	section uint32
	block   int
	open    bool
	ended   bool
	scratch []byte
}

// NewWriter writes to out through a buffer of size bytes.
func NewWriter(out io.Writer, size int) *Writer {
	return &Writer{out: bufio.NewWriterSize(out, size), block: -1}
}

// Raw forwards the bytes of a Config or Command item.
func (w *Writer) Raw(b []byte) error {
	if err := w.closeSection(); err != nil {
		return err
	}
	_, err := w.out.Write(b)
	return err
}

// Start forwards a RAMStart item and returns its blocks. raw must be exactly one complete RAM START section.
func (w *Writer) Start(raw []byte) ([]Block, error) {
	r := NewReader(bytes.NewReader(raw), 16)
	r.started = true
	item, err := r.Next()
	if err != nil {
		return nil, err
	}
	if item.Kind != RAMStart {
		return nil, errors.New("QEMU stream: not a RAM START section")
	}
	if r.offset != int64(len(raw)) {
		return nil, fmt.Errorf("QEMU stream: %d bytes follow the RAM START section", int64(len(raw))-r.offset)
	}
	w.blocks, w.section = item.Blocks, r.section
	return w.blocks, w.Raw(raw)
}

// Page writes a page: PageSize bytes, or a zero page when data is nil.
func (w *Writer) Page(block int, offset uint64, data []byte) error {
	if block < 0 || block >= len(w.blocks) || offset%PageSize != 0 || offset >= w.blocks[block].Size ||
		(data != nil && len(data) != PageSize) {
		return fmt.Errorf("QEMU stream: page 0x%x of block %d with %d bytes is outside RAM", offset, block, len(data))
	}
	if w.ended {
		return errors.New("QEMU stream: a page after RAM END")
	}
	w.openSection(openPart)
	flags := uint64(flagPage)
	if data == nil {
		flags = flagZero
	}
	if block == w.block {
		flags |= flagContinue
	}
	b := binary.BigEndian.AppendUint64(w.scratch[:0], offset|flags)
	if block != w.block {
		name := w.blocks[block].Name
		b = append(append(b, byte(len(name))), name...)
		w.block = block
	}
	if data == nil {
		b = append(b, 0)
	}
	w.scratch = b
	if _, err := w.out.Write(b); err != nil {
		return err
	}
	_, err := w.out.Write(data)
	return err
}

// End writes the section that marks the end of the guest's memory (RAM END). No page may be written afterwards.
func (w *Writer) End() error {
	if err := w.closeSection(); err != nil {
		return err
	}
	w.openSection(openLast)
	w.ended = true
	return w.closeSection()
}

// Tail writes the device state.
func (w *Writer) Tail(b []byte) error {
	if !w.ended {
		return errors.New("QEMU stream: device state before RAM END")
	}
	_, err := w.out.Write(b)
	return err
}

// Flush closes the current section and writes all buffered data.
func (w *Writer) Flush() error {
	if err := w.closeSection(); err != nil {
		return err
	}
	return w.out.Flush()
}

func (w *Writer) openSection(kind byte) {
	if w.open {
		return
	}
	w.open = true
	// bufio keeps a write error and returns it from the next write.
	_ = w.out.WriteByte(kind)
	_, _ = w.out.Write(binary.BigEndian.AppendUint32(nil, w.section))
}

func (w *Writer) closeSection() error {
	if !w.open {
		return nil
	}
	w.open = false
	b := binary.BigEndian.AppendUint64(nil, flagEOS)
	b = append(b, openFooter)
	_, err := w.out.Write(binary.BigEndian.AppendUint32(b, w.section))
	return err
}
