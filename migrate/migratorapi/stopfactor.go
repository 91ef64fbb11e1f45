package migratorapi

import (
	"fmt"
	"slices"
)

// The time that a hypervisor needs to load a guest's devices depends on the host and its load. The downtime estimate
// is therefore corrected with the results of recent moves.

// StopFactor returns how many times longer than its nominal value (DevicesMs) the move's downtime was, not counting the
// transfer of memory. If the move was rolled back while the destination loaded the devices, the result is a lower
// bound. It returns 0 if the move gives no information.
func (r Result) StopFactor() float64 {
	p := r.Parts
	if r.DevicesMs == 0 || r.Outcome != Moved && !r.Loading {
		return 0
	}
	taken := p.RAMEndMs - p.StoppedMs + p.DrainedMs - p.TailMs
	foreseen := max(0, r.EstimateMs-float64(r.FixedMs))
	return (r.StopMs - min(taken, foreseen)) / float64(r.DevicesMs)
}

// ExpectedStopFactor limits its result to this range.
const leastFactor, mostFactor = 0.3, 20

// ExpectedStopFactor returns the factor by which to scale a guest's nominal downtime for its next move. That is the
// median StopFactor of its recent successful moves. If there are none, it uses the moves that were rolled back,
// provided that there are at least two, because a single rollback may have had a transient cause.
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

// CheckFixed returns a refusal if the downtime would exceed the budget even with no page to send. All values are in ms.
func CheckFixed(guest string, budget, margin, latency, fixed int) error {
	if budget-margin-latency >= fixed {
		return nil
	}
	return Refuse(fmt.Errorf("even without memory to send, the guest's stop takes %d ms "+
		"(estimated from its last moves, its devices and its hypervisor); "+
		"with a margin of %d ms and %d ms resume latency that exceeds the budget of %d ms; "+
		"needs a budget of %d ms, or fewer devices; %s",
		fixed, margin, latency, budget, fixed+margin+latency, ResetHint(guest)))
}

// ResetHint returns the advice for a refusal that rests on the measurements of the guest's earlier moves.
func ResetHint(guest string) string {
	return "if earlier moves were slow for a cause that is gone, run `bumpless guest reset-estimates " + guest + "`"
}
