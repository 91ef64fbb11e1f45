package pages

import (
	"testing"

	"bumpless/migrate/policy"
)

// once returns a table of 64 pages that have all been sent once at full size. The first n pages have been modified
// since, and the policy has postponed them.
func once(t *testing.T, n int) *Table[byte] {
	t.Helper()
	hold := false
	b := New[byte](rule{Holds: func(policy.Page, uint32) bool { return hold }}, 64, 64)
	b.Carry(1, nil)
	for at := range 64 {
		b.page(at, 1)
	}
	for _, s := range takeAll(b) {
		b.Learn(s.at, Sixteenths)
	}
	b.PassEnd(policy.LinkState{})
	b.PassEnd(policy.LinkState{})
	hold = true
	for at := range n {
		b.page(at, 2)
	}
	b.PassEnd(policy.LinkState{}) // end an empty pass, so that no page counts as newly modified
	b.PassEnd(policy.LinkState{})
	return b
}

// measure samples the postponed pages, reports the given encoded size for each, and ends the pass over memory. It
// returns the number of sampled pages.
func measure(b *Table[byte], bytes int) (pages int) {
	next := -1
	b.Sample(64, func(below int) int { next++; return next % below }, func(int, int) {
		b.Sampled(1, bytes)
		pages++
	})
	b.PassEnd(policy.LinkState{})
	return pages
}

func TestSampleEstimatesResentPages(t *testing.T) {
	b := once(t, 64)
	if got := b.Ratio(0); got != 1 {
		t.Errorf("ratio %v before any sample; want 1, the ratio of the first transfer", got)
	}
	if n := measure(b, Size/32); n != 64 || b.Ratio(0) != 1.0/32 {
		t.Errorf("ratio %v with %d pages measured; want 1/32 with 64", b.Ratio(0), n)
	}
	if b.PassEnd(policy.LinkState{}); b.Ratio(0) != 1 {
		t.Errorf("ratio %v after a pass without a sample; want 1 again", b.Ratio(0))
	}
}

func TestSmallSampleIsIgnored(t *testing.T) {
	b := once(t, leastSample)
	b.Sampled(leastSample-1, 0)
	if b.PassEnd(policy.LinkState{}); b.Ratio(0) != 1 {
		t.Errorf("ratio %v; want 1", b.Ratio(0))
	}
}

// The size of constantly written pages is estimated from their own last transfer, not from the measured sample. They
// are the pages that remain when the guest is stopped, and the sample consists of other pages.
func TestHotAndResentPagesUseOwnSize(t *testing.T) {
	b := once(t, 40)
	measure(b, 0) // the sampled pages now count as size 0
	for range 3 {
		b.page(0, 3)
		measure(b, 0)
	}
	measure(b, 0)
	if got, want := b.Ratio(0), 1.0/40; got != want {
		t.Errorf("ratio %v with one hot page of 40; want %v", got, want)
	}
	b.ReleaseAll()
	for _, s := range takeAll(b) {
		b.Learn(s.at, 4)
	}
	if b.size.known != 0 || b.size.pages != 0 || b.size.own != 0 || b.Ratio(0) != 1 {
		t.Errorf("known size %d, estimate %+v with no page waiting; want zero", b.size.known, b.size)
	}
	b.Sampled(leastSample, 0)
	b.PassEnd(policy.LinkState{})
	b.page(9, 5)
	b.PassEnd(policy.LinkState{})
	b.PassEnd(policy.LinkState{})
	if got := b.Ratio(0); got != 0.25 {
		t.Errorf("ratio %v for a page whose second transfer took a quarter of its size; want 0.25", got)
	}
}
