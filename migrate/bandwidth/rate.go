package bandwidth

import (
	"sync"
	"time"
)

// Rate estimates the throughput of the link. It applies exponential smoothing to the windows in which the link was
// saturated, because an idle link does not reveal its speed.
type Rate struct {
	mu       sync.Mutex
	estimate float64 // bytes per second
	last     int64   // bytes on the wire at the start of the window
	at       time.Time
}

// smoothing is the weight of the newest window.
const smoothing = 0.3

// Sample ends a measurement window. wire is the total number of bytes that have left the host.
func (r *Rate) Sample(now time.Time, wire int64, saturated bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	elapsed := now.Sub(r.at).Seconds()
	measured := float64(wire-r.last) / elapsed
	first := r.at.IsZero()
	r.last, r.at = wire, now
	if first || elapsed <= 0 || measured <= 0 {
		return
	}
	switch {
	case r.estimate == 0:
		r.estimate = measured
	case saturated:
		r.estimate += smoothing * (measured - r.estimate)
	case measured > r.estimate:
		r.estimate = measured // even an unsaturated link exceeded the estimate
	}
}

// BytesPerS returns the estimated throughput, or 0 before the first measurement.
func (r *Rate) BytesPerS() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.estimate
}
