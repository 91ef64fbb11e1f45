package xen

import (
	"slices"
	"sync"
	"time"
)

// speed of xl on this host: how long it took to list the domains lately.
type speed struct {
	mu   sync.Mutex
	last []time.Duration // newest last
}

// remembered lists: the quickest of them had the CPU for itself.
const remembered = 16

func (s *speed) listed(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = append(s.last, took)
	s.last = s.last[max(0, len(s.last)-remembered):]
}

// switchoverLists is how many times as long as a list it takes xl to load a guest, to give it away
// and to run it: 3.5 to 4.6 were measured on emulated hosts (MEASUREMENTS.md, "Under Xen"). What it
// takes elsewhere the first moves tell.
const switchoverLists = 4

// switchover is what xl is expected to take of a move's stop; 0: it was never asked anything.
func (s *speed) switchover() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.last) == 0 {
		return 0
	}
	return switchoverLists * slices.Min(s.last)
}
