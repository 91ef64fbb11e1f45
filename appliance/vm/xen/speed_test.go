package xen

import (
	"testing"
	"time"
)

func TestSwitchoverScalesWithXLSpeed(t *testing.T) {
	var s speed
	if got := s.switchover(); got != 0 {
		t.Errorf("switchover() without samples = %v; want 0", got)
	}
	for _, took := range []time.Duration{10, 60, 900} { // the slow samples simulate CPU contention
		s.listed(took * time.Millisecond)
	}
	if got, want := s.switchover(), switchoverLists*10*time.Millisecond; got != want {
		t.Errorf("after a list in 10 ms: %v; want %v", got, want)
	}
	for range maxSamples {
		s.listed(50 * time.Millisecond)
	}
	if got, want := s.switchover(), switchoverLists*50*time.Millisecond; got != want {
		t.Errorf("after lists in 50 ms only: %v; want %v", got, want)
	}
}
