package pages

import (
	"slices"

	"bumpless/migrate/policy"
)

// countSteady counts a page that is being sent if it was dirty in two consecutive passes.
func (t *Table[Tag]) countSteady(p policy.Page) {
	switch {
	case p.Streak < 2:
	case p.LastPass == t.pass:
		t.sentSteady++
	case p.LastPass+1 == t.pass:
		t.lastSentSteady++
	}
}

// SentSteady returns how many of the pages that were dirty in both of the last two passes have been sent. See
// policy.PassStats.
func (t *Table[Tag]) SentSteady() int { return t.lastSentSteady }

// Pass returns the number of the current pass, starting at 1.
func (t *Table[Tag]) Pass() uint32 { return t.pass }

// Pages returns the guest's total number of pages.
func (t *Table[Tag]) Pages() int { return len(t.entries) }

// Seen returns the number of pages that have arrived at least once.
func (t *Table[Tag]) Seen() int { return t.seen }

// Pending returns the number of waiting pages whose content must be sent. It excludes zero pages and pages that were
// dropped while queued.
func (t *Table[Tag]) Pending() int { return t.pending }

// Held returns the number of pages that are held back, including zero pages.
func (t *Table[Tag]) Held() int { return t.held }

// Queued returns the length of the queue, including pages that were dropped while queued.
func (t *Table[Tag]) Queued() int { return t.queue.length }

// Stopped reports whether all pages have been released because the guest is stopped.
func (t *Table[Tag]) Stopped() bool { return t.stopped }

// Sixteenths is the size of a full page in the unit of size estimates, which is 1/16 of a page.
const Sixteenths = 16

// Learn records the size that a page had on the link, in sixteenths of a page, as the estimate for its next transfer.
// A share of 0 means unknown. The page may already be pending again.
func (t *Table[Tag]) Learn(at int, share uint8) {
	if share == 0 {
		return
	}
	e := &t.entries[at]
	if e.content {
		t.expects(e, false)
		defer t.expects(e, true)
	}
	e.share, e.again = share, e.version > 1
}

func (e *entry[Tag]) expected() int {
	if e.share == 0 {
		return Sixteenths
	}
	return int(e.share)
}

// Ratio returns the expected compression ratio (compressed size / original size) of the pending pages and the fresh
// pages of the last pass.
func (t *Table[Tag]) Ratio(fresh int) float64 {
	if t.pending+fresh == 0 {
		return 1
	}
	return t.size.shares() / float64(Sixteenths*(t.pending+fresh))
}

// Waiting returns the held and queued pages, unsorted and possibly with duplicates. It returns nil until every page has
// been sent once, because the list could then contain the guest's entire memory.
func (t *Table[Tag]) Waiting() []int {
	if !t.BulkSent() {
		return nil
	}
	list := t.queue.all()
	for _, at := range t.waiting {
		if t.entries[at].state == held {
			list = append(list, at)
		}
	}
	return list
}

// regionGap is the largest distance between two neighbouring pages of the same region.
const regionGap = 16

// Regions returns the number of regions that the pages form. It sorts pages in place.
func Regions(pages []int) (n int) {
	slices.Sort(pages)
	for i, at := range pages {
		if i == 0 || at-pages[i-1] > regionGap {
			n++
		}
	}
	return n
}
