package xen

import (
	"slices"
	"sync"
	"time"
)

// speed records how long recent calls of `xl list` took, as a measure of xl's speed on this host.
type speed struct {
	mu   sync.Mutex
	last []time.Duration // newest last
}

// maxSamples is how many recent durations of `xl list` are kept. The shortest one serves as the measure of xl's speed,
// because it was least delayed by other processes.
const maxSamples = 16

func (s *speed) listed(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = append(s.last, took)
	s.last = s.last[max(0, len(s.last)-maxSamples):]
}

// switchoverLists estimates the time that xl needs to load, hand over and resume a guest, as a multiple of the duration
// of `xl list`. On emulated hosts the factor was 3.5 to 4.6. On other hosts, the measurements of the first moves
// correct the estimate.
const switchoverLists = 4

// switchover returns xl's expected share of a move's blackout, or 0 if `xl list` has not been timed yet.
func (s *speed) switchover() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.last) == 0 {
		return 0
	}
	return switchoverLists * slices.Min(s.last)
}
