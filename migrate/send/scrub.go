package send

import (
	"time"

	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

// scrubber finds writes that the hypervisor has not reported, by comparing the guest's memory file with the table.
//
// Under TCG, QEMU sometimes clears a page's dirty bit but leaves the page writable in the emulated TLB, until a later
// scan resets the TLB. If the guest never writes the page again, QEMU never reports the writes in between. The digest
// covers only the reported contents, so it need not reveal the loss.
//
// Only the goroutine that calls Arrive uses the scrubber.
type scrubber struct {
	// now and last list the pages that the current and the last pass delivered. The pages of the last pass that the
	// current pass does not deliver again are the likely victims.
	now, last []int
	next      int  // the page at which the sweep through all memory continues
	swept     bool // the sweep has been through all memory once
	buffer    [scrubRun]memory.Page
}

const (
	// maxSuspects limits the lists of delivered pages. The sweep covers the rest.
	maxSuspects = 8192
	// sweepPages is the number of pages that each call of Sweep checks. These 16 MiB take about 5 ms.
	sweepPages = 4096
	// firstSweepPages replaces sweepPages in the first sweep, because writes are lost mostly during the first pass. QEMU
	// is blocked for about 0.3 s while this 1 GiB is checked.
	firstSweepPages = 1 << 18
	// scrubRun is the number of pages that one system call reads.
	scrubRun = 32
)

// note records that the current pass has delivered a page of the memory file for the first time.
func (s *scrubber) note(at int) {
	if s != nil && len(s.now) < maxSuspects {
		s.now = append(s.now, at)
	}
}

// Recheck compares the pages that the guest has just stopped writing with the memory file, and treats each difference
// as a delivery of the page. Call it after each EndPass of a standby, from the goroutine that calls Arrive. It does
// nothing if there is no memory file.
func (t *Table) Recheck(now time.Duration) error {
	if t.memory == nil {
		return nil
	}
	if t.scrub == nil {
		t.scrub = &scrubber{}
	}
	s := t.scrub
	t.mu.Lock()
	suspects := s.last[:0]
	for _, at := range s.last {
		if t.pages.Delivered(at)+1 < t.pages.Pass() {
			suspects = append(suspects, at)
		}
	}
	t.mu.Unlock()
	s.last, s.now = s.now, nil
	for _, at := range suspects {
		if err := t.check(at, 1, now); err != nil {
			return err
		}
	}
	return nil
}

// Sweep is like Recheck, but checks the next part of all memory. It must follow Recheck. It returns early once stop is
// closed.
func (t *Table) Sweep(now time.Duration, stop <-chan struct{}) error {
	if t.memory == nil {
		return nil
	}
	s, block := t.scrub, t.memory.Block()
	all := int(t.blocks[block].Pages())
	left := min(sweepPages, all)
	if !s.swept {
		left = min(firstSweepPages, all-s.next)
	}
	for left > 0 {
		select {
		case <-stop:
			return nil
		default:
		}
		n := min(scrubRun, left, all-s.next)
		if err := t.check(t.first[block]+s.next, n, now); err != nil {
			return err
		}
		s.next, left = (s.next+n)%all, left-n
		s.swept = s.swept || s.next == 0
	}
	return nil
}

// Swept reports whether Sweep has checked all memory once, or has no memory file to check. It must follow Recheck.
func (t *Table) Swept() bool { return t.memory == nil || t.scrub.swept }

// check compares n consecutive pages with the memory file. A page that the guest is writing differs too. Delivering it
// early is harmless, because the hypervisor delivers it again.
func (t *Table) check(first, n int, now time.Duration) error {
	block := t.memory.Block()
	index := uint64(first - t.first[block])
	var buffers [scrubRun][]byte
	for i := range n {
		buffers[i] = t.scrub.buffer[i][:]
	}
	if err := t.memory.ReadPages(index*stream.PageSize, buffers[:n]); err != nil {
		return err
	}
	for i, data := range buffers[:n] {
		data = memory.OrNil(data)
		is := t.hasher.Tag(block, index+uint64(i), data)
		t.mu.Lock()
		outdated := t.pages.Outdated(first+i, is)
		t.mu.Unlock()
		if !outdated {
			continue
		}
		if err := t.Arrive(block, (index+uint64(i))*stream.PageSize, data, now); err != nil {
			return err
		}
	}
	return nil
}
