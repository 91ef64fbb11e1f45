package replay

import (
	"math/bits"
	"time"
)

// memory simulates the traced guest's page contents and dirty bitmap.
type memory struct {
	trace   Trace
	content []content
	dirty   []uint64
	written uint32        // counter that gives each new content a unique number
	next    int           // index of the next entry of trace.Passes to apply
	offset  time.Duration // added to the trace's times once the trace repeats
}

// content identifies a page's content. Equal numbers mean equal contents, and 0 is the zero page.
type content struct {
	number uint32
	packed uint16 // bytes when compressed
}

// newMemory returns a simulated memory with the contents at the start of the trace, and with all pages marked dirty.
func newMemory(t Trace) *memory {
	m := &memory{trace: t, content: make([]content, t.Pages), dirty: make([]uint64, (t.Pages+63)/64)}
	m.write(t.Passes[0])
	for page := range t.Pages {
		m.dirty[page/64] |= 1 << (page % 64)
	}
	m.next = 1
	return m
}

func (m *memory) write(p Pass) {
	for _, r := range p.Spans {
		for page := r.First; page < r.First+r.Count; page++ {
			m.dirty[page/64] |= 1 << (page % 64)
			switch c := &m.content[page]; r.Class {
			case Unchanged:
			case Zero:
				*c = content{}
			default:
				m.written++
				*c = content{m.written, uint16(r.Class.Bytes())}
			}
		}
	}
}

// runTo applies the guest's recorded writes up to the time now. When the recording ends, it repeats, except for its
// first entry, which holds the initial memory contents.
func (m *memory) runTo(now time.Duration) {
	last := len(m.trace.Passes) - 1
	for last > 0 && m.offset+m.trace.Passes[m.next].At <= now {
		m.write(m.trace.Passes[m.next])
		if m.next++; m.next > last {
			m.offset += m.trace.Passes[last].At - m.trace.Passes[0].At
			m.next = 1
		}
	}
}

// take models QEMU's scan of the dirty bitmap. It returns the dirty pages and clears the bitmap.
func (m *memory) take(pages []uint32) []uint32 {
	pages = pages[:0]
	for i, word := range m.dirty {
		for ; word != 0; word &= word - 1 {
			pages = append(pages, uint32(64*i+bits.TrailingZeros64(word)))
		}
		m.dirty[i] = 0
	}
	return pages
}
