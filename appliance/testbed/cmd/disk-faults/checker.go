package main

import (
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// findings is what the guest's reports show for one fault.
type findings struct {
	Writes   uint64 `json:"writes"`         // acknowledged
	Lost     uint64 `json:"lost_writes"`    // acknowledged, and missing after a boot
	Damaged  uint64 `json:"damaged_blocks"` // with a wrong checksum or old content
	IOErrors uint64 `json:"io_errors"`
	Boots    int    `json:"boots"`
	// StallS is the longest time for which the running guest completed no write, in seconds.
	StallS float64 `json:"stall_s"`
	// Twice is set if two instances ran at the same time.
	Twice bool `json:"ran_twice,omitempty"`
}

// effect is the most that a fault may do to the guest.
type effect int

const (
	stalls   effect = iota // writes wait for at most maxStall
	errs                   // writes wait or fail while the fault lasts
	restarts               // the guest may also be restarted
)

// maxStall is the documented limit of 6 s for a write, with an allowance for the emulated hosts.
const maxStall = 7500 * time.Millisecond

// check returns an error for each promise that was broken.
func (f findings) check(allowed effect) error {
	var broken []error
	add := func(is bool, format string, args ...any) {
		if is {
			broken = append(broken, fmt.Errorf(format, args...))
		}
	}
	add(f.Lost > 0, "%d acknowledged writes are lost", f.Lost)
	add(f.Damaged > 0, "%d blocks are damaged", f.Damaged)
	add(f.Twice, "two instances ran at the same time")
	add(allowed < restarts && f.Boots > 0, "the guest was restarted")
	add(allowed < errs && f.IOErrors > 0, "the guest got %d I/O errors", f.IOErrors)
	add(allowed < errs && f.StallS > maxStall.Seconds(), "a write waited for %.1f s", f.StallS)
	return errors.Join(broken...)
}

// checker follows the guest's reports. It uses nothing that the product reports.
type checker struct {
	last         testbed.Sighting
	acknowledged uint64    // number of writes that the disk must have
	wrote        time.Time // of the last acknowledged write of this boot; zero before the first
	// restored has, by boot, the writes of the backup that was restored after that boot.
	restored map[uint32]uint64
}

// take evaluates the reports that the checker has not seen yet.
func (c *checker) take(seen testbed.Sightings) (f findings) {
	f.Twice = seen.MaxInstances() > 1
	for _, x := range seen {
		if !x.At.After(c.last.At) {
			continue
		}
		now, before := x.Report, c.last.Report
		if now.BootID != before.BootID {
			f.Boots++
			if writes, ok := c.restored[before.BootID]; ok {
				c.acknowledged = writes
			}
			before, c.wrote = protection.Report{}, time.Time{}
		}
		c.last = x
		f.IOErrors += now.DiskErrors - before.DiskErrors
		f.Damaged += now.DiskCorrupt - now.DiskErrors - (before.DiskCorrupt - before.DiskErrors)
		if !c.wrote.IsZero() {
			f.StallS = max(f.StallS, x.At.Sub(c.wrote).Seconds())
		}
		switch {
		case now.DiskWritten == before.DiskWritten:
			continue
		case now.DiskWritten < c.acknowledged:
			f.Lost += c.acknowledged - now.DiskWritten
		case before.DiskWritten > 0:
			f.Writes += now.DiskWritten - before.DiskWritten
		}
		c.acknowledged, c.wrote = now.DiskWritten, x.At
	}
	return f
}
