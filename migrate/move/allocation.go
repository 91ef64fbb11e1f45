package move

import (
	"time"

	"bumpless/migrate/link"
)

// The destination accepts pages while its hypervisor still allocates the guest's memory (memory.Allocation). Its HELLO
// reports that. The source then keeps the guest running until the ALLOCATED frame arrives, so that the stop pays for no
// page fault, and a lack of memory ends the move before the stop.

// allocationReport is the interval of ALLOCATING frames.
const allocationReport = time.Second

// watchAllocation ends the move if the guest's memory cannot be allocated.
func (d *destination) watchAllocation() {
	for ended := false; !ended; { // the allocation ends with the move at the latest
		var err error
		if ended, err = d.allocation.Wait(time.Minute); err != nil {
			d.source.failed <- err
		}
	}
}

// reportAllocation sends ALLOCATING while the allocation makes progress, and ALLOCATED when it has succeeded. It leaves
// errors to watchAllocation and to the connection's receiver.
func (d *destination) reportAllocation() {
	for reported := uint64(0); ; {
		switch ended, err := d.allocation.Wait(allocationReport); {
		case err != nil:
			return
		case ended:
			_ = d.source.send(link.Frame{Type: link.Allocated}, link.WriteTimeout)
			return
		}
		if now := d.allocation.Bytes(); now > reported {
			reported = now
			_ = d.source.send(link.Frame{Type: link.Allocating}, link.WriteTimeout)
		}
	}
}

// allocationFrame handles the frame if it reports on the destination's allocation, and reports whether it did.
func (r *remote) allocationFrame(f link.Frame) bool {
	if !r.allocating.Load() || f.Type != link.Allocating && f.Type != link.Allocated {
		return false
	}
	// The destination does not read while a page waits for its memory. For a large guest that is mostly empty, that can
	// take longer than a write may.
	r.ExtendWrites()
	r.allocatedAt.Store(new(time.Now()))
	r.allocating.Store(f.Type == link.Allocating)
	return true
}

// allocatedWithin reports whether the destination's allocation has made progress in the last period.
func (r *remote) allocatedWithin(period time.Duration) bool {
	at := r.allocatedAt.Load()
	return at != nil && time.Since(*at) < period
}
