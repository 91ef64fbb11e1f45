package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/image/disk"
)

// How long to wait for a disk and how often to poll. Some disks, including USB disks, take seconds to appear.
const (
	diskTimeout = 30 * time.Second
	diskPoll    = 50 * time.Millisecond
)

// findRoot waits for the partition that holds this kernel's root file system.
func findRoot(root disk.Root) (disk.Partition, error) {
	var problem error
	for end := time.Now().Add(diskTimeout); time.Now().Before(end); time.Sleep(diskPoll) {
		problem = nil
		for _, p := range disk.Find("/sys/class/block", disk.RootA, disk.RootB) {
			found, err := holds(p, root)
			if found {
				return p, nil
			}
			problem = errors.Join(problem, err)
		}
	}
	return disk.Partition{}, errors.Join(fmt.Errorf("no disk has the root file system of this kernel"), problem)
}

func holds(p disk.Partition, root disk.Root) (bool, error) {
	f, err := os.Open(p.Device())
	if err != nil {
		return false, err
	}
	defer f.Close()
	found, err := root.In(f)
	if err != nil {
		return false, fmt.Errorf("%s: %w", p.Device(), err)
	}
	return found, nil
}

// growData extends the data partition to the end of the disk on the first boot. It runs before any partition is in use,
// so the kernel can reread the partition table.
func growData(p disk.Partition) error {
	f, err := os.OpenFile("/dev/"+p.Disk, os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, 2)
	if err != nil {
		return err
	}
	changed, err := disk.Grow(f, size)
	if err != nil || !changed {
		return err
	}
	if err := unix.IoctlSetInt(int(f.Fd()), unix.BLKRRPART, 0); err != nil {
		return fmt.Errorf("read the partition table again: %w", err)
	}
	return awaitDevice(p.Device())
}

func awaitDevice(path string) error {
	var err error
	for end := time.Now().Add(diskTimeout); time.Now().Before(end); time.Sleep(diskPoll) {
		if _, err = os.Stat(path); err == nil {
			return nil
		}
	}
	return err
}
