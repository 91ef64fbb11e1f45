package pages

import "math"

// sizeEstimate predicts how many bytes the waiting pages will take on the link.
//
// A page that is sent a second time usually goes as a small difference (delta) from its earlier content, so the size of
// its first transfer is an overestimate. At 200 Mbit/s, such an estimate gave 1.5 s for 0.1 s of work, and the guest
// was stopped 0.2 s later than necessary. So the deltas of a sample of these pages are measured in each pass over guest
// memory (Sample, Sampled), and the last sample's mean is used for all of them.
//
// The mean is not used for constantly modified pages. They more often need a full transfer, and they are the pages that
// remain when the guest is stopped, so the mean would underestimate the downtime. For a page that has been sent more
// than once, the size of its last transfer is used.
//
// All sizes are in sixteenths of a page.
type sizeEstimate struct {
	known int // total expected size of the waiting pages that are estimated individually
	pages int // number of waiting pages whose size is estimated from the measured sample
	own   int // total size of the first transfers of those pages; used if the sample is too small

	now, last sample // pages measured in the current and the last pass over guest memory

	// Expected size of the pages that the current and the last pass over guest memory added to the waiting pages.
	fresh, lastFresh int
}

// sample is the number and the total encoded size of the pages that were measured in one pass over guest memory.
type sample struct{ pages, bytes int }

// leastSample is the smallest number of measured pages that counts as representative.
const leastSample = 32

// ratio returns the mean compression ratio of the most recent complete sample of pages. known is false if the sample is
// too small.
func (g *sizeEstimate) ratio() (r float64, known bool) {
	if g.last.pages < leastSample {
		return 0, false
	}
	return float64(g.last.bytes) / float64(g.last.pages*Size), true
}

// shares returns the expected size on the network, in sixteenths of a page, of all waiting pages plus the pages that
// the last pass over guest memory added.
func (g *sizeEstimate) shares() float64 {
	if r, known := g.ratio(); known {
		// The conversion prevents a fused multiply-add, so that all architectures compute the same result.
		return float64(g.known+g.lastFresh) + float64(r*float64(g.pages*Sixteenths))
	}
	return float64(g.known+g.lastFresh) + float64(g.own)
}

// expects adds the entry's expected size to the estimate if waits is true, and subtracts it otherwise.
func (t *Table[Tag]) expects(e *entry[Tag], waits bool) {
	sign := -1
	if waits {
		sign = 1
		e.set(isEstimated, t.estimates(e))
	}
	if e.has(isEstimated) {
		t.size.pages += sign
		t.size.own += sign * e.expected()
	} else {
		t.size.known += sign * e.expected()
	}
}

// willTake returns the entry's expected size on the link, in sixteenths of a page.
func (t *Table[Tag]) willTake(e *entry[Tag]) int {
	if r, known := t.size.ratio(); known && t.estimates(e) {
		return max(1, int(math.Ceil(r*Sixteenths)))
	}
	return e.expected()
}

func (t *Table[Tag]) estimates(e *entry[Tag]) bool {
	return e.has(isCarried) && !e.has(sentAgain) && !e.history.Hot(t.pass)
}

// Sample picks up to n random pages among the postponed pages that have been sent once, so that the caller can measure
// how small their second transfer would be. It calls measure with each page's index and the connection that caches its
// previous content. random(below) must return a number in [0, below).
func (t *Table[Tag]) Sample(n int, random func(below int) int, measure func(at, connection int)) {
	if len(t.waiting) == 0 {
		return
	}
	for range n {
		at := t.waiting[random(len(t.waiting))]
		if e := &t.entries[at]; e.state == held && e.has(hasContent) && e.has(isEstimated) {
			measure(at, int(e.carrier))
		}
	}
}

// Sampled records the result of a Sample: the number of pages measured and the bytes that they would take.
func (t *Table[Tag]) Sampled(pages, bytes int) {
	t.size.now.pages += pages
	t.size.now.bytes += bytes
}
