// Package clock reads the monotonic clock on which leases and watchdog deadlines are measured.
package clock

import (
	"context"
	"time"

	"golang.org/x/sys/unix"
)

// Now is the time since boot, suspended time included: a lease must not be
// stretched by a host that slept.
func Now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		// CLOCK_BOOTTIME exists since Linux 2.6.39; there is no other cause.
		panic("clock_gettime(CLOCK_BOOTTIME): " + err.Error())
	}
	return time.Duration(ts.Nano())
}

// Pause waits, and tells whether it lasted to its end: false when ctx ended.
func Pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
