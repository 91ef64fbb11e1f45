package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/atomicfile"
)

// hardwareDir returns the fixture directory that the host's daemon reads instead of /sys, /proc and /dev.
// All test beds on a machine share its hardware, so tests must not depend on its real sensors.
func (c *Cluster) hardwareDir(host string) string {
	return filepath.Join(c.options.Dir, "hardware", host)
}

// systemUUID returns the UUID that the host's SMBIOS tables and its BMC report.
func (c *Cluster) systemUUID(host string) string {
	return fmt.Sprintf("62756d70-6c65-4573-8000-%012x", slices.Index(c.options.Hosts, host)+1)
}

// makeHardware gives each host a UUID and a healthy fake NVMe disk.
func (c *Cluster) makeHardware() error {
	for _, host := range c.options.Hosts {
		dmi := filepath.Join(c.hardwareDir(host), "sys/class/dmi/id")
		if err := errors.Join(c.WarnOfDisk(host, 0), os.MkdirAll(dmi, 0o755),
			os.WriteFile(filepath.Join(dmi, "product_uuid"), []byte(c.systemUUID(host)+"\n"), 0o600)); err != nil {
			return fmt.Errorf("create the hardware fixture of %s: %w", host, err)
		}
	}
	return nil
}

// Critical warnings of an NVMe disk (SMART log page 02h).
const (
	DiskSpareLow = 1 << 0 // makes the host degraded
	DiskReadOnly = 1 << 3 // makes the host failing
)

// WarnOfDisk sets the critical warning bits that the host's NVMe disk reports. 0 means healthy.
func (c *Cluster) WarnOfDisk(host string, warnings byte) error {
	return WriteDiskHealth(c.hardwareDir(host), warnings)
}

// WarnOfDiskUntilRead calls WarnOfDisk, waits until the host's daemon opens the disk's new health log, and returns the
// time of that reading.
func (c *Cluster) WarnOfDiskUntilRead(host string, warnings byte, limit time.Duration) (time.Time, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return time.Time{}, err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	defer events.Close()
	// Watch the new file before it replaces the old one, so that no reading is missed.
	next := filepath.Join(c.options.Dir, "next-hardware")
	if err := WriteDiskHealth(next, warnings); err != nil {
		return time.Time{}, err
	}
	if _, err := unix.InotifyAddWatch(fd, filepath.Join(next, diskHealthFile), unix.IN_OPEN); err != nil {
		return time.Time{}, err
	}
	err = errors.Join(events.SetReadDeadline(time.Now().Add(limit)),
		os.Rename(filepath.Join(next, diskHealthFile), filepath.Join(c.hardwareDir(host), diskHealthFile)))
	if err == nil {
		_, err = events.Read(make([]byte, 4096))
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("wait for %s to read its disk's health: %w", host, err)
	}
	return time.Now(), nil
}

const diskHealthFile = "dev/nvme0"

// WriteDiskHealth gives the hardware fixture in dir an NVMe disk that reports the critical warning bits.
func WriteDiskHealth(dir string, warnings byte) error {
	if err := os.MkdirAll(filepath.Join(dir, "dev"), 0o755); err != nil {
		return err
	}
	page := make([]byte, 512)
	page[0] = warnings
	// Write atomically, because the daemon may be reading the file.
	path := filepath.Join(dir, diskHealthFile)
	return atomicfile.Write(path, page, 0o644)
}
