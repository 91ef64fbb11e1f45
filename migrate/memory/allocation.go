package memory

import (
	"fmt"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Allocation is the hypervisor's allocation of a guest's RAM, which runs while the first pages arrive. It takes 0.1 to
// 3 s per GiB, because the kernel must find, clear and map every page.
//
// A page is written only after the hypervisor has allocated it. The kernel then charges it to the guest's cgroup and
// takes it from the guest's NUMA node, and a lack of memory is an error of the hypervisor instead of a signal here.
//
// A nil Allocation has succeeded.
type Allocation struct {
	file *os.File
	done chan struct{}
	err  error // valid when done is closed
}

// Allocate runs allocate in the background. allocate must allocate the entire file from its start to its end. Until
// it returns, Write waits for pages that are not allocated yet. The first Write calls MapIfCheap.
func (r *RAM) Allocate(allocate func() error) {
	a := &Allocation{file: r.file, done: make(chan struct{})}
	r.allocation, r.writable = a, 0
	go func() {
		defer close(a.done)
		a.err = allocate()
	}()
}

// Allocation returns the allocation that Allocate has started, or nil. Unlike RAM, it is safe for concurrent use.
func (r *RAM) Allocation() *Allocation {
	if r == nil {
		return nil
	}
	return r.allocation
}

// Wait waits for at most limit, and reports whether the allocation has ended, and with which error.
func (a *Allocation) Wait(limit time.Duration) (ended bool, err error) {
	if a == nil {
		return true, nil
	}
	select {
	case <-a.done:
		return true, a.err
	default:
	}
	select {
	case <-a.done:
		return true, a.err
	case <-time.After(limit):
		return false, nil
	}
}

// Bytes returns the length of the start of the file that the hypervisor has finished with.
func (a *Allocation) Bytes() uint64 {
	var about unix.Stat_t
	if unix.Fstat(int(a.file.Fd()), &about) != nil {
		return 0 // the file is closed, and the move has ended
	}
	// The newest huge page does not count. Without MADV_POPULATE_WRITE, QEMU allocates by rewriting one byte of each
	// page, which could undo a concurrent write.
	return uint64(max(0, about.Blocks*statBlock-max(int64(about.Blksize), transparentHugePage)))
}

const (
	transparentHugePage = 2 << 20
	allocationPoll      = 2 * time.Millisecond
)

// await waits until the file may be written up to the offset end.
func (r *RAM) await(end uint64) error {
	if r.allocation == nil || end <= r.writable {
		return nil
	}
	if !r.mapTried {
		r.mapTried, end = true, max(end, firstUseBytes)
		defer func() {
			if end <= r.writable {
				r.MapIfCheap(MaxFirstUse)
			}
		}()
	}
	for end > r.writable {
		if r.writable = r.allocation.Bytes(); end <= r.writable {
			break
		}
		if ended, err := r.allocation.Wait(allocationPoll); err != nil {
			return err
		} else if ended {
			if r.mapped != nil && !allocated(r.file) {
				return fmt.Errorf("the hypervisor has allocated only %d MiB of the guest's memory", r.writable>>20)
			}
			r.writable = math.MaxUint64
		}
	}
	return nil
}

// allocated reports whether every page of the file has memory.
func allocated(file *os.File) bool {
	var about unix.Stat_t
	return unix.Fstat(int(file.Fd()), &about) == nil && about.Blocks*statBlock >= about.Size
}
