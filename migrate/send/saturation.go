package send

import "time"

// saturation detects whether the link is the bottleneck, from the fraction of batches that find the kernel still
// sending the previous batch. At 200 Mbit/s, all batches do. At 1 Gbit/s, where the senders are mostly CPU-bound, they
// do so only in bursts of a tenth of a second.
type saturation struct {
	since time.Time // when the link became the bottleneck; zero if it is not the bottleneck now
	known bool      // at least one measurement of saturationWindow batches is complete

	began           time.Time // start of the current measurement
	batches, behind int
}

const (
	saturationWindow = 32  // number of batches in one measurement
	saturationShare  = 0.8 // fraction of the batches that must find the link busy
)

// add records a batch of pages that was written at the time now. behind is true if the link was still sending the
// previous batch.
func (b *saturation) add(behind bool, now time.Time) {
	if b.batches == 0 {
		b.began = now
	}
	b.batches++
	if behind {
		b.behind++
	}
	if b.batches < saturationWindow {
		return
	}
	switch {
	case float64(b.behind) < saturationShare*saturationWindow:
		b.since = time.Time{}
	case b.since.IsZero():
		b.since = b.began
	}
	b.batches, b.behind, b.known = 0, 0, true
}
