package gatewayapi

import (
	"fmt"
	"slices"
)

// How long a hypervisor takes to load a guest's devices depends on the host, and on what else it
// does. So the estimate of a stop learns from the last moves.

// StopFactor is how many times as long as DevicesMs the stop took, beside the guest's pages. Of a
// move that was rolled back while the destination loaded the devices it is at least that. 0: the
// move does not tell.
func (r Result) StopFactor() float64 {
	p := r.Parts
	if r.DevicesMs == 0 || r.Outcome != Moved && !r.Loading {
		return 0
	}
	taken := p.RAMEndMs - p.StoppedMs + p.DrainedMs - p.TailMs
	foreseen := max(0, r.EstimateMs-float64(r.FixedMs))
	return (r.StopMs - min(taken, foreseen)) / float64(r.DevicesMs)
}

// Bounds of what is believed of a factor.
const leastFactor, mostFactor = 0.3, 20

// ExpectedStopFactor by a guest's last moves: the median of those that moved it. Roll-backs count
// where none did, and more than one was rolled back: the first may have been a moment's trouble.
func ExpectedStopFactor(last []Result) (factor float64, known bool) {
	var moved, back []float64
	for _, r := range last {
		switch f := r.StopFactor(); {
		case f <= 0:
		case r.Loading:
			back = append(back, f)
		default:
			moved = append(moved, f)
		}
	}
	if len(moved) == 0 && len(back) > 1 {
		moved = back
	}
	if len(moved) == 0 {
		return 1, false
	}
	slices.Sort(moved)
	return min(max(moved[len(moved)/2], leastFactor), mostFactor), true
}

// CheckFixed refuses a move whose stop would exceed the budget without a single page. All are in ms.
func CheckFixed(budget, margin, latency, fixed int) error {
	if budget-margin-latency >= fixed {
		return nil
	}
	return Refuse(fmt.Errorf("beside its memory the guest's stop takes %d ms, by its last moves, its devices and its hypervisor: with a margin of %d ms and %d ms resume latency that exceeds the budget of %d ms; needs a budget of %d ms, or fewer devices",
		fixed, margin, latency, budget, fixed+margin+latency))
}
