// Package latency measures the wake-up latency of a realtime thread on this machine's CPUs, like cyclictest. The
// thread repeatedly sleeps until a deadline and then reads the clock. A vCPU sees the same delay for each timer and
// interrupt, in addition to the hypervisor's own overhead.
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

// CPU is the measured wake-up latency of one CPU, in microseconds.
type CPU struct {
	CPU      int `json:"cpu"`
	Samples  int `json:"samples"`
	MedianUs int `json:"median_us"`
	P999Us   int `json:"p99_9_us"` // 99.9th percentile
	MaxUs    int `json:"max_us"`
	// Error is the reason why the measurement failed, or "".
	Error string `json:"error,omitempty"`
}

// VendorsUs is the maximum total vCPU latency, in microseconds, that vendors of virtual protection relays allow.
const VendorsUs = 100

const (
	cycle = time.Millisecond
	// priority is the same SCHED_FIFO priority as the vCPUs of realtime guests, so that it does not preempt them.
	priority = 1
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

// histogram counts wake-up latencies in 1 µs buckets. The last bucket counts all longer latencies.
type histogram struct {
	us   [10_000]int
	most time.Duration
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
	return CPU{
		CPU:      cpu,
		Samples:  all,
		MedianUs: h.within(0.5, all),
		P999Us:   h.within(0.999, all),
		MaxUs:    int(h.most.Microseconds()),
	}
}

// within returns the latency quantile part (0 to 1) in µs, given the total number of samples.
func (h *histogram) within(part float64, all int) int {
	seen := 0
	for us, n := range h.us {
		if seen += n; float64(seen) >= part*float64(all) {
			return us
		}
	}
	return len(h.us)
}
