package main

import (
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed/protection"
)

// counters holds the values of the GOOSE data set. It lives in memory shared with the publisher process.
type counters struct {
	bootID                       atomic.Uint32
	trip                         atomic.Uint32 // 0 or 1
	written, passes, corrupt     atomic.Uint64
	samplesReceived, samplesLost atomic.Uint64

	diskWritten, diskPasses  atomic.Uint64
	diskCorrupt, diskErrors  atomic.Uint64
	loadRounds, loadFailures atomic.Uint64

	reports atomic.Uint64 // how often the publisher has read the counters
	mode    atomic.Uint32 // index into protection.Modes
}

func (c *counters) report() protection.Report {
	defer c.reports.Add(1)
	diskErrors := c.diskErrors.Load()
	return protection.Report{BootID: c.bootID.Load(), PagesWritten: c.written.Load(), VerifyPasses: c.passes.Load(),
		CorruptPages: c.corrupt.Load(), SVReceived: c.samplesReceived.Load(), SVLost: c.samplesLost.Load(),
		Trip:        c.trip.Load() != 0,
		DiskWritten: c.diskWritten.Load(), DiskPasses: c.diskPasses.Load(),
		DiskCorrupt: c.diskCorrupt.Load() + diskErrors, DiskErrors: diskErrors,
		LoadRounds: c.loadRounds.Load(), LoadFailures: c.loadFailures.Load()}
}

// currentMode returns how the guest should publish GOOSE. If a test has made the guest hang, it blocks forever.
func (c *counters) currentMode() protection.Mode {
	mode := protection.Modes[c.mode.Load()]
	for mode == protection.Hung {
		time.Sleep(time.Hour)
	}
	return mode
}

func (c *counters) setMode(m protection.Mode) {
	c.mode.Store(uint32(slices.Index(protection.Modes, m)))
}

func (c *counters) setTrip(on bool) {
	if on {
		c.trip.Store(1)
	} else {
		c.trip.Store(0)
	}
}

// sharedFD is the shared memory's descriptor in the publishing process.
const sharedFD = 3

func shareCounters() (*os.File, *counters, error) {
	fd, err := unix.MemfdCreate("counters", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, nil, fmt.Errorf("share the counters: %w", err)
	}
	f := os.NewFile(uintptr(fd), "counters")
	if err := f.Truncate(protection.PageSize); err != nil {
		return nil, nil, fmt.Errorf("share the counters: %w", err)
	}
	c, err := mapCounters(fd)
	return f, c, err
}

func mapCounters(fd int) (*counters, error) {
	b, err := unix.Mmap(fd, 0, protection.PageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map the counters: %w", err)
	}
	return (*counters)(unsafe.Pointer(&b[0])), nil
}
