package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/testbed/protection"
)

// diskDevice returns the path of the disk that the guest writes and verifies. The default is the first virtio disk, or
// the second if the first holds the workload programs.
func diskDevice(s protection.Settings) string {
	if s.Disk != "" {
		return "/dev/" + s.Disk
	}
	if s.Load != "" {
		return "/dev/vdb"
	}
	return "/dev/vda"
}

// verifyBlocks is the number of blocks that one read verifies.
const verifyBlocks = 16

// reportsBeforeWriting is how many reports the guest publishes between scanning its disk and writing to it.
const reportsBeforeWriting = 4

// retryInterval is the pause before a failed write is repeated.
const retryInterval = 100 * time.Millisecond

// disk is a block device opened with O_DIRECT, so that reads come from the host and not from the guest's cache.
type disk struct{ *os.File }

func (d disk) Sync() error { return unix.Fdatasync(int(d.Fd())) }

// startDisk begins to write and verify blocks, if there is a disk.
func startDisk(s protection.Settings, c *counters) error {
	if s.DiskMiB == 0 {
		return nil
	}
	f, err := os.OpenFile(diskDevice(s), os.O_RDWR|unix.O_DIRECT, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open the disk: %w", err)
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("get the disk's size: %w", err)
	}
	buffer, err := unix.Mmap(-1, 0, verifyBlocks*protection.BlockSize,
		unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return fmt.Errorf("allocate the disk's buffer: %w", err)
	}
	n := min(int64(s.DiskMiB)<<20, size) / protection.BlockSize
	go useDisk(protection.NewBlocks(disk{f}, buffer, int(n)), s, c)
	return nil
}

// useDisk alternates between writing and verifying blocks in one goroutine. A slow write therefore delays
// verification, but never the GOOSE publisher.
func useDisk(blocks *protection.Blocks, s protection.Settings, c *counters) {
	c.untilDone(blocks.Begin)
	c.diskWritten.Store(blocks.Writes())
	// Publish the exact number of writes on the disk first, because new writes would hide lost ones.
	for until := c.reports.Load() + reportsBeforeWriting; c.reports.Load() < until; {
		time.Sleep(s.GoosePeriod)
	}
	length := time.Duration(s.VerifyPassMs) * time.Millisecond
	perSlice := max(1, blocks.Len()*int(sliceOf(s))/int(length))
	at, owed, last := 0, 0.0, time.Now()
	for {
		time.Sleep(sliceOf(s))
		now := time.Now()
		owed = min(owed+now.Sub(last).Seconds()*float64(s.DiskWritesPerS), float64(s.DiskWritesPerS)/10+1)
		for last = now; owed >= 1; owed-- {
			c.untilDone(func() (int, error) {
				quiet.Lock() // blocks while the guest agent has frozen the disk
				defer quiet.Unlock()
				return 0, blocks.Write()
			})
			c.diskWritten.Store(blocks.Writes())
		}
		for done := 0; done < perSlice; {
			n, corrupt, err := blocks.Verify(at)
			c.diskFound(corrupt, err)
			done += max(n, 1)
			if at += max(n, 1); at >= blocks.Len() {
				at = 0
				c.diskPasses.Add(1)
			}
		}
	}
}

// untilDone repeats an operation on the disk until it succeeds, and counts what each attempt finds.
func (c *counters) untilDone(operation func() (corrupt int, err error)) {
	for ; ; time.Sleep(retryInterval) {
		corrupt, err := operation()
		if c.diskFound(corrupt, err); err == nil {
			return
		}
	}
}

// diskFound counts corrupt blocks and an I/O error.
func (c *counters) diskFound(corrupt int, err error) {
	if err != nil {
		c.diskErrors.Add(1)
		fmt.Println("protguest: DISK:", err)
	}
	if corrupt > 0 {
		c.diskCorrupt.Add(uint64(corrupt))
		fmt.Printf("protguest: CORRUPT disk, %d blocks\n", corrupt)
	}
}
