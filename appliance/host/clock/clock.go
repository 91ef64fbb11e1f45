// Package clock reads the monotonic clock on which leases and watchdog deadlines are measured.
package clock

import (
	"context"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Now returns the time since boot. It includes time spent suspended, so that suspending a host cannot extend a lease.
func Now() time.Duration {
	var ts unix.Timespec
	// unix.ClockGettime would notify Go's scheduler, which in an idle process wakes the runtime's monitor thread.
	_, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	if err != 0 {
		// This fails only on kernels before Linux 2.6.39, which lack CLOCK_BOOTTIME.
		panic("clock_gettime(CLOCK_BOOTTIME): " + err.Error())
	}
	return time.Duration(ts.Nano())
}

// Pause sleeps for d and returns true. If ctx ends first, it returns false.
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
