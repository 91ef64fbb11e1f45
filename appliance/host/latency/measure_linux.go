package latency

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Measure measures all the given CPUs concurrently for the given duration. Guests may keep running on them. A busy
// realtime guest delays the measurement, but the measurement does not delay the guest.
//
// Measure disables garbage collection in the whole process, so call it from a separate process.
func Measure(ctx context.Context, cpus []int, long time.Duration) []CPU {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would stop the threads
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(len(cpus) + runtime.NumCPU()))
	list := make([]CPU, len(cpus))
	var all sync.WaitGroup
	for i, cpu := range cpus {
		all.Go(func() {
			var late histogram
			err := late.measure(ctx, cpu, time.Now().Add(long))
			list[i] = late.summary(cpu, err)
		})
	}
	all.Wait()
	return list
}

func (h *histogram) measure(ctx context.Context, cpu int, end time.Time) error {
	runtime.LockOSThread() // never unlocked, so that the modified thread exits with the goroutine
	var own unix.CPUSet
	own.Set(cpu)
	if err := unix.SchedSetaffinity(0, &own); err != nil {
		return fmt.Errorf("run on CPU %d: %w", cpu, err)
	}
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: priority}, 0); err != nil {
		return fmt.Errorf("become a realtime thread: %w", err)
	}
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return err
	}
	due := now.Nano()
	for time.Now().Before(end) && ctx.Err() == nil {
		due += cycle.Nanoseconds()
		until := unix.NsecToTimespec(due)
		// Use raw system calls to bypass Go's scheduler, which would add its own delays.
		syscall.RawSyscall6(unix.SYS_CLOCK_NANOSLEEP, unix.CLOCK_MONOTONIC, unix.TIMER_ABSTIME,
			uintptr(unsafe.Pointer(&until)), 0, 0, 0)
		syscall.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&now)), 0)
		// a negative value means that a signal interrupted the sleep
		if late := time.Duration(now.Nano() - due); late >= 0 {
			h.add(late)
		}
		due = max(due, now.Nano()-cycle.Nanoseconds()) // skip missed cycles instead of catching up
	}
	return nil
}
