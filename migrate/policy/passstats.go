package policy

import "time"

// PassStats counts the pages that one pass over the guest's memory delivered.
type PassStats struct {
	Arrived int
	Fresh   int // arrived pages that were not already pending
	Steady  int // fresh pages that the previous pass also delivered
	// SentSteady is the number of pages that arrived in two consecutive passes and have been sent since. Of the steady
	// pages, only these can add to the pending pages.
	SentSteady int
	// Rate is the smoothed rate at which the guest dirties pages that are not steady. It is smoothed because one quiet
	// pass does not predict a quiet stop.
	Rate DirtyRate
}

// DirtyRate is a rate in pages per second, exponentially smoothed over the passes.
type DirtyRate float64

// dirtySmoothing is the weight of the newest pass.
const dirtySmoothing = 0.3

// Add returns the rate updated with a pass whose pages were dirtied during before. before is 0 for the first pass.
func (r DirtyRate) Add(b PassStats, before time.Duration) DirtyRate {
	if before <= 0 {
		return r
	}
	measured := DirtyRate(float64(b.Fresh-b.Steady) / before.Seconds())
	if r == 0 {
		return measured
	}
	// The conversion prevents a fused multiply-add, so that all architectures compute the same result.
	return r + DirtyRate(dirtySmoothing*(measured-r))
}

// Add counts a page that arrived. pending is true if the page was already waiting to be sent.
func (b *PassStats) Add(p Page, pending bool) {
	b.Arrived++
	if pending {
		return
	}
	b.Fresh++
	if p.Streak > 1 {
		b.Steady++
	}
}

// FinalScan estimates how many pages QEMU's final scan at the stop would add to the pending pages. This pass delivered
// the pages dirtied during before. The final scan delivers those dirtied during elapsed, from the pass's start to the
// stop.
//
// Steady pages count in full if they have been sent, because the size of a hot set does not depend on time. The other
// pages are extrapolated with the larger of the last pass's rate and the smoothed rate. If elapsed exceeds before, any
// page of this pass may be dirtied again in the extra time.
func (b PassStats) FinalScan(before, elapsed time.Duration) int64 {
	if before <= 0 {
		return int64(b.Fresh)
	}
	share := float64(elapsed) / float64(before)
	if share <= 1 {
		steady := max(float64(min(b.Steady, b.SentSteady)), float64(b.Steady)*share)
		return int64(steady + max(float64(b.Fresh-b.Steady)*share, float64(b.Rate)*elapsed.Seconds()))
	}
	return int64(b.Fresh) + int64(float64(b.Arrived)*(share-1))
}
