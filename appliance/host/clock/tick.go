package clock

import (
	"context"
	"time"
)

// Tick paces a loop that runs for the daemon's whole life. It sleeps until NextTick and returns true. If ctx ends
// first, it returns false.
func Tick(ctx context.Context, interval time.Duration) bool {
	return Pause(ctx, time.Until(NextTick(interval)))
}

// NextTick returns the next multiple of interval on the wall clock, or for a long interval the last whole second within
// it. Loops that wait for it share their wake-ups, which cost an idle process more CPU time than the work of the loops.
// The result is at most interval away on the monotonic clock, so a step of the wall clock delays no loop.
func NextTick(interval time.Duration) time.Time {
	now := time.Now()
	return now.Add(interval - now.Sub(now.Truncate(min(interval, time.Second))))
}
