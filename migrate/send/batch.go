package send

import (
	"math"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/pages"
)

// Check at compile time that the receiver's limit on pages that are not sent in full (link.MaxShortPages) allows a
// batch that consists only of such pages.
const _ = uint(link.MaxShortPages - pages.BatchPages)

// batch is a group of pages that are compressed and written to the link together.
type batch struct {
	pages        []link.Page
	at           []int          // table index of each non-zero page
	contents     []leaving      // contents of the pages that rememberAndShorten has not processed yet
	unread       []unread       // contents that must still be read from guest memory
	shortened    int            // number of pages that rememberAndShorten has processed
	long         int            // number of processed pages that must be sent in full, not as a delta or reference
	room         int            // maximum number of pages that are sent in full
	spare        []*memory.Page // buffers to free once the batch is written
	behind       bool           // the link was still sending the previous batch
	body, packed int            // size in bytes before and after compression; 0 if unknown
}

// leaving is the content of a page that has been taken from the table and is about to be sent.
type leaving struct {
	*memory.Page
	hash digest.ContentHash
	bare bool // if the page is sent for the first time, cache its hash but not its content
}

func (b *batch) reset() {
	*b = batch{pages: b.pages[:0], at: b.at[:0], contents: b.contents[:0], unread: b.unread[:0], spare: b.spare[:0]}
}

func (b *batch) full() bool { return b.long >= b.room || len(b.pages) >= pages.BatchPages }

func (b *batch) add(p link.Page, at int, c leaving) {
	b.pages, b.at, b.contents = append(b.pages, p), append(b.at, at), append(b.contents, c)
}

// shares calls learn for each non-zero page with the size that the page took on the network, in sixteenths of a page.
// The batch is compressed as a unit, so its compressed size is divided among the pages in proportion to their
// uncompressed sizes.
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

// addZero adds a page that contains only zeros to the batch. If the destination supports it, consecutive zero pages are
// merged into one entry, because most of a guest's memory consists of long runs of them.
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
