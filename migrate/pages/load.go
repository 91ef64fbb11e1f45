package pages

import (
	"slices"

	"bumpless/migrate/policy"
)

// countSteady is called for each page that is sent. It counts the page if the guest modified it in two consecutive
// passes over memory.
func (t *Table[Tag]) countSteady(p policy.Page) {
	switch {
	case p.Streak < 2:
	case p.LastPass == t.pass:
		t.sentSteady++
	case p.LastPass+1 == t.pass:
		t.lastSentSteady++
	}
}

// SentSteady returns how many pages have been sent among those that the guest modified in both of the last two passes
// over memory. See policy.PassStats.
func (t *Table[Tag]) SentSteady() int { return t.lastSentSteady }

// Pass returns the number of the hypervisor's current pass over guest memory, starting at 1.
func (t *Table[Tag]) Pass() uint32 { return t.pass }

// Pages returns the guest's total number of pages.
func (t *Table[Tag]) Pages() int { return len(t.entries) }

// Seen returns the number of pages that the hypervisor has delivered at least once.
func (t *Table[Tag]) Seen() int { return t.seen }

// Pending returns the number of waiting pages whose content must be sent. It excludes zero pages, and queued pages that
// have changed back to the content that the destination already has.
func (t *Table[Tag]) Pending() int { return t.pending }

// Held returns the number of pages whose transfer the policy has postponed, including zero pages.
func (t *Table[Tag]) Held() int { return t.held }

// Queued returns the length of the send queue, including entries for pages that no longer need to be sent.
func (t *Table[Tag]) Queued() int { return t.queue.length }

// Stopped reports whether the guest is stopped, which means that ReleaseAll has been called.
func (t *Table[Tag]) Stopped() bool { return t.stopped }

// Sixteenths is the size of a full page in the unit of size estimates, which is 1/16 of a page.
const Sixteenths = 16

// Learn records the size that a page took on the network, as the estimate for its next transfer. share is in sixteenths
// of a page; 0 means unknown. Learn may be called when the page is already waiting to be sent again.
func (t *Table[Tag]) Learn(at int, share uint8) {
	if share == 0 {
		return
	}
	e := &t.entries[at]
	if e.has(hasContent) {
		t.expects(e, false)
		defer t.expects(e, true)
	}
	e.share = share
	e.set(sentAgain, e.version > 1)
}

// LastSize returns the size of a page's last transfer in bytes, or Size if it is unknown.
func (t *Table[Tag]) LastSize(at int) int { return t.entries[at].expected() * Size / Sixteenths }

func (e *entry[Tag]) expected() int {
	if e.share == 0 {
		return Sixteenths
	}
	return int(e.share)
}

// Ratio returns the expected compression ratio (compressed size / original size) of the data to send if the guest were
// stopped now. That data is the waiting pages plus a further fresh pages, which are assumed to compress like those that
// the last pass over memory added.
func (t *Table[Tag]) Ratio(fresh int) float64 {
	if t.pending+fresh == 0 {
		return 1
	}
	return t.size.shares() / float64(Sixteenths*(t.pending+fresh))
}

// Waiting returns the pages that are queued or postponed, unsorted and possibly with duplicates. It returns nil until
// every page has been sent once, because the list could otherwise contain the guest's entire memory.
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

// regionGap is the largest distance, in pages, at which two waiting pages still count as one region of memory.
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
