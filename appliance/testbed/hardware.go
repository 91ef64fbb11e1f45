package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"bumpless/appliance/host/atomicfile"
)

// hardwareDir is what a host's daemon reads in the place of this machine's /sys, /proc and
// /dev: the beds of one machine share its hardware, and none should depend on it.
func (c *Cluster) hardwareDir(host string) string {
	return filepath.Join(c.options.Dir, "hardware", host)
}

// makeHardware gives each host a disk that is well.
func (c *Cluster) makeHardware() error {
	for _, host := range c.options.Hosts {
		if err := errors.Join(os.MkdirAll(filepath.Join(c.hardwareDir(host), "dev"), 0o755), c.WarnOfDisk(host, 0)); err != nil {
			return fmt.Errorf("make the hardware of %s: %w", host, err)
		}
	}
	return nil
}

// Critical warnings of an NVMe disk (SMART log page 02h).
const (
	DiskSpareLow = 1 << 0 // a degraded host
	DiskReadOnly = 1 << 3 // a failing one
)

// WarnOfDisk sets the critical warnings that a host's disk reports from now on; 0: it is well.
func (c *Cluster) WarnOfDisk(host string, warnings byte) error {
	page := make([]byte, 512)
	page[0] = warnings
	// In one step: a daemon may read it just now.
	path := filepath.Join(c.hardwareDir(host), "dev/nvme0")
	return atomicfile.Write(path, page, 0o644)
}
