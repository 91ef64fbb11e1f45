package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed/protection"
)

// The guest uses the first diskBlocks blocks of its disk. In each diskCycle it writes one block and verifies
// diskBatch blocks. A full pass thus takes 4 s, like a pass over the memory.
const (
	diskBlocks = 256
	diskBatch  = 16
	diskCycle  = 250 * time.Millisecond
)

// device is a disk opened with O_DIRECT, so that reads come from the host and not from the guest's cache.
type device struct{ *os.File }

func (d device) Sync() error { return unix.Fdatasync(int(d.Fd())) }

// startDisk starts writing and verifying blocks, if the guest has a disk.
func startDisk(writes, corrupt *atomic.Uint64) error {
	f, err := os.OpenFile("/dev/xvda", os.O_RDWR|unix.O_DIRECT, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open the disk: %w", err)
	}
	buffer, err := unix.Mmap(-1, 0, diskBatch*protection.BlockSize,
		unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return fmt.Errorf("allocate the disk's buffer: %w", err)
	}
	blocks := protection.NewBlocks(device{f}, buffer, diskBlocks)
	found := func(bad int, err error) {
		if err != nil {
			fmt.Println("domu: disk:", err)
			bad++
		}
		corrupt.Add(uint64(bad))
	}
	bad, err := blocks.Begin()
	found(bad, err)
	go func() {
		for at := 0; ; at = (at + diskBatch) % diskBlocks {
			found(0, blocks.Write())
			writes.Store(blocks.Writes())
			_, bad, err := blocks.Verify(at)
			found(bad, err)
			time.Sleep(diskCycle)
		}
	}()
	return nil
}
