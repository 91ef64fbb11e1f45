package bandwidth

import (
	"sync"
	"time"
)

// Rate estimates the throughput of the link. It keeps a moving average of the measurement intervals in which the link
// was fully used, because an idle link does not reveal its speed.
type Rate struct {
	mu       sync.Mutex
	estimate float64 // bytes per second
	last     int64   // total bytes sent at the last sample
	at       time.Time
}

// smoothing is the weight of the newest measurement in the moving average of the link's throughput.
const smoothing = 0.3

// Sample updates the estimate with the bytes sent since the previous call. wire is the total number of bytes that have
// left the host. saturated is true if the link was fully used in that interval.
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
		r.estimate = measured // the link was faster than estimated, even without being fully used
	}
}

// AtLeast raises the estimate to a throughput that was measured separately.
func (r *Rate) AtLeast(bytesPerS float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.estimate = max(r.estimate, bytesPerS)
}

// BytesPerS returns the estimated throughput, or 0 before the first measurement.
func (r *Rate) BytesPerS() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.estimate
}
