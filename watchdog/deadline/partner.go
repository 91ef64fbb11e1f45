package deadline

import (
	"fmt"
	"time"
)

// Able returns the reason why a partner is not known to be able to trip, or "" if it is able. A partner is able if
// all its streams are on time, have good quality, and are neither simulated nor in test mode.
func Able(partner string, streams []Result) (why string) {
	for _, r := range streams {
		if r.State != OnTime && r.Ref == "" { // the partner's streams are not known
			return fmt.Sprintf("its partner %s is not proved able to trip: %s", partner, r.Why)
		}
		if r.State != OnTime {
			return fmt.Sprintf("its partner %s is not proved able to trip: %s stream %s is %s: %s",
				partner, r.Kind, r.Ref, r.State, r.Why)
		}
	}
	return ""
}

// Burst returns the reason why the publisher should not be paused for the duration stop now, or "" if it may be.
//
// After an event, a publisher repeats the new state at short intervals, with a short timeAllowedToLive. A pause
// during that burst would expire the stream at its subscribers just when it matters. The same pause does no harm
// later. If the stream's timeAllowedToLive is always shorter than the pause, waiting does not help, and Burst
// returns "".
// timeAllowedToLive is always shorter than the stop is no reason to wait.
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
