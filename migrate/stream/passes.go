package stream

// Item kinds that a PassReader returns in addition to a Reader's kinds.
const (
	// PassEnd means that QEMU has scanned for dirty pages again. The pages since the previous PassEnd are the result
	// of the previous scan.
	PassEnd Kind = -1 - iota
	// StalePassEnd is like PassEnd, but QEMU found the preceding pages before the caller paused its reading. They do
	// not include what the guest wrote during the pause.
	StalePassEnd
)

// staleScans is how many more of QEMU's dirty-page scans count as outdated once the data that were in the pipe during a
// pause have been read. The last bytes in the pipe may belong to one scan, and QEMU may have been blocked writing the
// result of the next.
const staleScans = 2

// PassReader is a Reader that also finds the ends of QEMU's passes over the guest's memory.
//
// QEMU scans for dirty pages as soon as the previous scan's pages have been written, not when the reader asks for more.
// After a pause, the pipe therefore holds pages that were found before the pause, possibly from many small scans. Those
// passes end with StalePassEnd. The next PassEnd ends a pass that was scanned after the pause, so a guest that is
// stopped at that point has written almost nothing since.
type PassReader struct {
	*Reader
	unread func() int64 // bytes that QEMU has written and the Reader has not read
	walk   walk
	next   Item // the first page of a new pass, to be returned after the end of the previous pass

	stale      int   // number of further scans that may date from before the last pause
	staleUntil int64 // stream offset up to which all pages were found before the pause
}

// NewPassReader returns a PassReader that wraps r. unread must return the number of bytes waiting in r's input pipe.
func NewPassReader(r *Reader, unread func() int64) *PassReader {
	return &PassReader{Reader: r, unread: unread}
}

// Next returns the next item, or the end of a pass.
func (p *PassReader) Next() (Item, error) {
	if r := p.next; r.Kind != 0 {
		p.next = Item{}
		return r, nil
	}
	r, err := p.Reader.Next()
	if err != nil || !p.walk.ends(r) {
		return r, err
	}
	if r.Kind == Page {
		p.next = r // r.Data stays valid until the next call of the Reader
	}
	if p.stale == 0 {
		return Item{Kind: PassEnd}, nil
	}
	if p.Offset() > p.staleUntil {
		p.stale--
	}
	return Item{Kind: StalePassEnd}, nil
}

// Paused notifies the PassReader that the caller has not read for a while.
func (p *PassReader) Paused() { p.stale, p.staleUntil = staleScans, p.Taken()+p.unread() }

// walk detects QEMU's scans for dirty pages. QEMU sends pages by ascending address, so a page at or below the previous
// one means that a new scan has happened. So does a section without pages, which means that nothing was dirty.
type walk struct {
	block     int
	offset    uint64
	any       bool // pages have arrived since the last scan
	inSection bool // pages have arrived in this section
}

// ends reports whether QEMU scanned for dirty pages again before it wrote the item.
func (w *walk) ends(r Item) (ended bool) {
	switch {
	case r.Kind == Page:
		ended = w.any && (r.Block < w.block || r.Block == w.block && r.Offset <= w.offset)
		*w = walk{block: r.Block, offset: r.Offset, any: true, inSection: true}
	case r.Kind == SectionEnd && !r.Last:
		if ended = !w.inSection; ended {
			w.any = false
		}
		w.inSection = false
	}
	return ended
}
