package relay

import "time"

// rate estimates a stream's throughput in uncompressed bytes per second. The caller passes in the time.
type rate struct {
	perS  float64
	bytes int64 // at the last sample
	at    time.Duration
	idle  bool // the link was idle at some time since the last sample
}

// sampleTime is the minimum interval between samples, because acknowledgements arrive in bursts. smoothing is the
// weight of the newest sample in the moving average.
const (
	sampleTime = 100 * time.Millisecond
	smoothing  = 0.3
)

// sample updates the estimate from the total bytes that have arrived. An interval in which the link was idle cannot
// lower the estimate.
func (r *rate) sample(now time.Duration, arrived int64, busy bool) {
	if now-r.at < sampleTime {
		r.idle = r.idle || !busy
		return
	}
	measured := float64(arrived-r.bytes) / (now - r.at).Seconds()
	idle := r.idle || !busy
	r.bytes, r.at, r.idle = arrived, now, false
	switch {
	case measured <= 0:
	case r.perS == 0:
		r.perS = measured
	case !idle || measured > r.perS:
		r.perS += smoothing * (measured - r.perS)
	}
}

// takes returns the estimated time to send the bytes. Before the first sample it assumes 100 Mbit/s.
func (r *rate) takes(bytes int64) time.Duration {
	perS := r.perS
	if perS == 0 {
		perS = 100e6 / 8
	}
	return time.Duration(float64(bytes) / perS * 1e9)
}

// release decides when QEMU may stop the guest, which the relay allows by forwarding the destination's SWITCHOVER_ACK
// message. It does so when the predicted downtime is negligible, or is within the target and no longer improves. It
// never does so just because time has passed. Such a timeout once stopped a guest for 8.8 s on a lossy link.
type release struct {
	target time.Duration
	best   time.Duration // the shortest predicted downtime so far
	since  time.Duration // when best was predicted
}

const (
	negligiblePause = 20 * time.Millisecond
	improveTimeout  = time.Second
)

// ready reports whether the guest may be stopped. pause is the predicted downtime, not counting the round trip.
func (r *release) ready(now, pause time.Duration) bool {
	if pause <= negligiblePause {
		return true
	}
	if r.best == 0 || pause < r.best*9/10 {
		r.best, r.since = pause, now
	}
	return pause <= r.target && now-r.since >= improveTimeout
}
