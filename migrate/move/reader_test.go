package move

import (
	"testing"
	"time"
)

type pausedStream struct {
	Stream
	pauses int
}

func (s *pausedStream) Paused() { s.pauses++ }

func TestWaitReturnsEarly(t *testing.T) {
	s := &pausedStream{}
	r := reader{stream: s, hurry: make(chan struct{})}
	r.clock.start(time.Now())
	asked, begun := 0, time.Now()
	r.wait(time.Minute, func() bool { asked++; return asked == 3 })
	if took := time.Since(begun); asked != 3 || took > 20*time.Second || s.pauses != 1 {
		t.Errorf("wait() polled %d times, took %v and reported %d pauses; want 3 polls, an early return and 1 pause",
			asked, took, s.pauses)
	}
}
