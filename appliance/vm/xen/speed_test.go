package xen

import (
	"testing"
	"time"
)

func TestASlowHostIsExpectedToStopAGuestForLonger(t *testing.T) {
	var s speed
	if got := s.switchover(); got != 0 {
		t.Errorf("of an xl that was never asked: %v; want 0", got)
	}
	for _, took := range []time.Duration{10, 60, 900} { // the later ones had to wait for a CPU
		s.listed(took * time.Millisecond)
	}
	if got, want := s.switchover(), switchoverLists*10*time.Millisecond; got != want {
		t.Errorf("after a list in 10 ms: %v; want %v", got, want)
	}
	for range remembered {
		s.listed(50 * time.Millisecond)
	}
	if got, want := s.switchover(), switchoverLists*50*time.Millisecond; got != want {
		t.Errorf("after lists in 50 ms only: %v; want %v", got, want)
	}
}
