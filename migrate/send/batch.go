package send

import (
	"math"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/pages"
)

// Check at compile time that a receiver accepts a batch that consists only of deltas and references.
const _ = uint(link.MaxShortPages - pages.BatchPages)

// batch is a group of pages that are compressed and written to the link together.
type batch struct {
	pages        []link.Page
	at           []int          // table index of each non-zero page
	contents     []leaving      // contents of the pages that have not been shortened yet
	unread       []unread       // contents that must still be read from guest memory
	shortened    int            // number of pages that rememberAndShorten has processed
	long         int            // number of those pages that are sent in full
	room         int            // maximum number of pages that are sent in full
	spare        []*memory.Page // buffers to free once the batch is written
	behind       bool           // the link was still sending the previous batch
	body, packed int            // size in bytes before and after compression; 0 if unknown
}

// leaving is a page content that has been moved from the table into a batch.
type leaving struct {
	*memory.Page
	hash digest.ContentHash
	bare bool // on the page's first transfer, cache only the hash
}

func (b *batch) reset() {
	*b = batch{pages: b.pages[:0], at: b.at[:0], contents: b.contents[:0], unread: b.unread[:0], spare: b.spare[:0]}
}

func (b *batch) full() bool { return b.long >= b.room || len(b.pages) >= pages.BatchPages }

func (b *batch) add(p link.Page, at int, c leaving) {
	b.pages, b.at, b.contents = append(b.pages, p), append(b.at, at), append(b.contents, c)
}

// shares calls learn with each non-zero page's size on the link, in sixteenths of a page. It divides the compressed
// size among the pages in proportion to their parts of the body.
func (b *batch) shares(learn func(at int, share uint8)) {
	if b.body == 0 {
		return
	}
	next := 0
	for _, p := range b.pages {
		if p.Kind == link.Zero || p.Kind == link.Zeros {
			continue
		}
		took := len(p.Data) * b.packed * pages.Sixteenths / b.body
		learn(b.at[next], uint8(min(max(1, (took+link.PageSize-1)/link.PageSize), math.MaxUint8)))
		next++
	}
}

// addZero adds a zero page to the batch. It extends the preceding run of zero pages if the destination supports runs.
// Most of a guest's memory consists of long runs.
func (b *batch) addZero(p link.Page, last link.Kind) {
	if n := len(b.pages); n > 0 && last >= link.Zeros {
		run := &b.pages[n-1]
		zero := run.Kind == link.Zero || run.Kind == link.Zeros
		if zero && run.Block == p.Block && run.Version == p.Version &&
			run.More < math.MaxUint16 && run.Index+uint32(run.More)+1 == p.Index {
			run.Kind, run.More = link.Zeros, run.More+1
			return
		}
	}
	b.pages = append(b.pages, p)
}
