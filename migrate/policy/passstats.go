package policy

import "time"

// PassStats counts the pages that one pass over the guest's memory delivered.
type PassStats struct {
	Arrived int
	Fresh   int // delivered pages that were not already waiting to be sent
	Steady  int // pages counted in Fresh that the previous pass also delivered
	// SentSteady is the number of pages that two consecutive passes delivered and that have been sent since. Another
	// write to one of these pages adds to the data to send, whereas a write to a page that is still waiting does not.
	SentSteady int
	// Rate is the rate at which the guest modifies pages, excluding those that it modifies in every pass. It is
	// averaged over several passes, because one quiet pass does not mean that the guest is still quiet when it is
	// stopped.
	Rate DirtyRate
}

// DirtyRate is a rate in pages per second, exponentially smoothed over the passes.
type DirtyRate float64

// dirtySmoothing is the weight of the newest measurement in the moving average of the guest's write rate.
const dirtySmoothing = 0.3

// Add returns the rate updated with the statistics b of one pass over guest memory. period is the time
// in which the guest modified that pass's pages, or 0 for the first pass.
func (r DirtyRate) Add(b PassStats, period time.Duration) DirtyRate {
	if period <= 0 {
		return r
	}
	measured := DirtyRate(float64(b.Fresh-b.Steady) / period.Seconds())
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

// FinalScan estimates how many more pages QEMU's last scan for modified pages would find if the guest were stopped now.
// The pass that b describes covers the guest's writes during the given period. The last scan would cover a
// period of length elapsed, from the start of that pass to the stop.
//
// Pages that the guest modifies in every pass count in full if they have been sent, because their number does not
// depend on the length of the period. The other pages are extrapolated with the larger of the last pass's rate and the
// smoothed rate. If elapsed exceeds period, any page of this pass may be modified again in the extra time.
func (b PassStats) FinalScan(period, elapsed time.Duration) int64 {
	if period <= 0 {
		return int64(b.Fresh)
	}
	share := float64(elapsed) / float64(period)
	if share <= 1 {
		steady := max(float64(min(b.Steady, b.SentSteady)), float64(b.Steady)*share)
		return int64(steady + max(float64(b.Fresh-b.Steady)*share, float64(b.Rate)*elapsed.Seconds()))
	}
	return int64(b.Fresh) + int64(float64(b.Arrived)*(share-1))
}
