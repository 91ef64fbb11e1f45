package deadline

import (
	"fmt"
	"time"
)

// Burst returns the reason why the publisher should not be paused for the duration stop now, or "" if it may be.
//
// After an event, a publisher repeats the new state at short intervals, with a short timeAllowedToLive. A pause
// during that burst would expire the stream at its subscribers just when it matters. The same pause does no harm
// later. If the stream's timeAllowedToLive is always shorter than the pause, waiting does not help, and Burst
// returns "".
func (s *Stream) Burst(now, stop time.Duration) (why string) {
	if s.Kind != GOOSE || !s.received || s.last.Lives >= s.steady || now-s.event >= s.steady {
		return ""
	}
	next := 2 * s.between // the interval doubles with each repetition
	if s.MaxTime > 0 {
		next = min(next, s.MaxTime)
	}
	if stop+next < s.last.Lives {
		return ""
	}
	return fmt.Sprintf("GOOSE stream %s repeats an event of %s ago, and its subscribers wait for %s only: "+
		"a stop of up to %s would expire it",
		s.Ref, text(now-s.event), text(s.last.Lives), text(stop))
}
