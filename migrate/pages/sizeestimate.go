package pages

import "math"

// sizeEstimate predicts how many bytes the waiting pages will take on the link.
//
// A page that is sent a second time usually goes as a delta, so the size of its first transfer is an overestimate. At
// 200 Mbit/s, such an estimate gave 1.5 s for 0.1 s of work, and the guest was stopped 0.2 s later than necessary.
// Each pass therefore measures a sample of these pages (Sample, Sampled), and the mean of the last pass's sample is
// used for all of them. Constantly modified pages are excluded, because they are sent in full more often and are
// released last. They would be the pages that remain, while the mean would describe the others. For a page that has
// been sent more than once, the size of its last transfer is used.
//
// All sizes are in sixteenths of a page.
type sizeEstimate struct {
	known int // total size of the waiting pages that do not use the sample's mean
	pages int // number of waiting pages that use the sample's mean
	own   int // total size of those pages in their first transfer

	now, last sample // samples of the current and the last pass

	fresh, lastFresh int // expected size of the fresh pages of the current and the last pass
}

// sample is the number and the total size of the pages that were measured in one pass.
type sample struct{ pages, bytes int }

// leastSample is the smallest number of measured pages that counts as representative.
const leastSample = 32

// ratio returns the mean compression ratio of the last pass's sample. known is false if the sample is too small.
func (g *sizeEstimate) ratio() (r float64, known bool) {
	if g.last.pages < leastSample {
		return 0, false
	}
	return float64(g.last.bytes) / float64(g.last.pages*Size), true
}

// shares returns the expected size on the link of all waiting pages and the last pass's fresh pages.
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
		sign, e.estimated = 1, t.estimates(e)
	}
	if e.estimated {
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
	return e.carried && !e.again && !e.history.Hot(t.pass)
}

// Sample picks up to n random held pages whose size is estimated from the sample. It calls measure with each page's
// index and the connection that caches its previous content. random(below) must return a number in [0, below).
func (t *Table[Tag]) Sample(n int, random func(below int) int, measure func(at, connection int)) {
	if len(t.waiting) == 0 {
		return
	}
	for range n {
		at := t.waiting[random(len(t.waiting))]
		if e := &t.entries[at]; e.state == held && e.content && e.estimated {
			measure(at, int(e.carrier))
		}
	}
}

// Sampled records the result of a Sample: the number of pages measured and the bytes that they would take.
func (t *Table[Tag]) Sampled(pages, bytes int) {
	t.size.now.pages += pages
	t.size.now.bytes += bytes
}
