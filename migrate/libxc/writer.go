package libxc

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Writer writes a migration stream for Xen's xl tool at the destination. The parts before the first page and after the
// last page are passed through unchanged. Between them, pages may come in any order, and the last content of each page
// wins.
type Writer struct {
	out      io.Writer
	most     int // maximum pages per record
	frames   []byte
	contents []byte
	record   []byte
}

// NewWriter returns a Writer that writes records of at most maxPages pages to out.
func NewWriter(out io.Writer, maxPages int) *Writer {
	return &Writer{out: out, most: max(1, min(maxPages, MaxBatch))}
}

var zeros [PageSize]byte

// Page writes a page of type Normal. A nil content means a zero page. The page may be buffered until Flush.
func (w *Writer) Page(frame uint64, content []byte) error {
	if content == nil {
		content = zeros[:]
	}
	if frame > frameMask || len(content) != PageSize {
		return fmt.Errorf("frame 0x%x with %d bytes cannot be written to Xen's stream", frame, len(content))
	}
	w.frames = binary.LittleEndian.AppendUint64(w.frames, frame|uint64(Normal)<<typeShift)
	w.contents = append(w.contents, content...)
	if len(w.frames) == 8*w.most {
		return w.Flush()
	}
	return nil
}

// Flush writes the buffered pages as one record.
func (w *Writer) Flush() error {
	if len(w.frames) == 0 {
		return nil
	}
	b := binary.LittleEndian.AppendUint32(w.record[:0], uint32(pageData))
	b = binary.LittleEndian.AppendUint32(b, uint32(batchHeader+len(w.frames)+len(w.contents)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(w.frames)/8))
	b = binary.LittleEndian.AppendUint32(b, 0)
	w.record = append(append(b, w.frames...), w.contents...)
	w.frames, w.contents = w.frames[:0], w.contents[:0]
	_, err := w.out.Write(w.record)
	return err
}

// Raw flushes the buffered pages and then writes b unchanged. It is used for the parts of the stream before the first
// page and after the last page.
func (w *Writer) Raw(b []byte) error {
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := w.out.Write(b)
	return err
}
