// Package latency measures how late this machine's CPUs wake up a realtime thread, as cyclictest
// does: the thread sleeps until a time, again and again, and looks at the clock. That is what a
// guest's CPU would wait for each of its timers and interrupts, apart from the hypervisor.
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

// CPU is what was measured on one.
type CPU struct {
	CPU      int `json:"cpu"`
	Samples  int `json:"samples"`
	MedianUs int `json:"median_us"`
	P999Us   int `json:"p99_9_us"` // 99.9 % were not later
	MaxUs    int `json:"max_us"`
	// Error is why nothing was measured.
	Error string `json:"error,omitempty"`
}

// VendorsUs is as long as vendors of virtual protection allow all of a vCPU's delays to be.
const VendorsUs = 100

const (
	cycle = time.Millisecond
	// priority: as vCPUs of realtime guests, which the measurement takes turns with.
	priority = 1
)

// Measure each of the CPUs for so long, all at a time. Guests may run on them meanwhile: a realtime
// guest that is always busy delays the measurement, not the other way round.
//
// It stops the garbage collector of the whole process: a process of its own is best.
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

// histogram of how late the thread woke up, by µs; the last one counts all that took longer.
type histogram struct {
	us   [10_000]int
	most time.Duration
}

func (h *histogram) measure(ctx context.Context, cpu int, end time.Time) error {
	runtime.LockOSThread() // and never unlocked: the thread ends with the goroutine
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
		// Without Go's scheduler, which would add its own delays.
		syscall.RawSyscall6(unix.SYS_CLOCK_NANOSLEEP, unix.CLOCK_MONOTONIC, unix.TIMER_ABSTIME, uintptr(unsafe.Pointer(&until)), 0, 0, 0)
		syscall.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&now)), 0)
		if late := time.Duration(now.Nano() - due); late >= 0 { // else a signal ended the sleep
			h.add(late)
		}
		due = max(due, now.Nano()-cycle.Nanoseconds()) // what was missed is not made up for
	}
	return nil
}

func (h *histogram) add(late time.Duration) {
	h.us[min(int(late.Microseconds()), len(h.us)-1)]++
	h.most = max(h.most, late)
}

func (h *histogram) summary(cpu int, err error) CPU {
	if err != nil {
		return CPU{CPU: cpu, Error: err.Error()}
	}
	all := 0
	for _, n := range h.us {
		all += n
	}
	return CPU{CPU: cpu, Samples: all, MedianUs: h.within(0.5, all), P999Us: h.within(0.999, all), MaxUs: int(h.most.Microseconds())}
}

// within is the time in µs that a part of all wakes, from 0 to 1, was not later than.
func (h *histogram) within(part float64, all int) int {
	seen := 0
	for us, n := range h.us {
		if seen += n; float64(seen) >= part*float64(all) {
			return us
		}
	}
	return len(h.us)
}
