package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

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

// WriteDiskHealth gives the hardware fixture in dir an NVMe disk that reports the critical warning bits.
func WriteDiskHealth(dir string, warnings byte) error {
	if err := os.MkdirAll(filepath.Join(dir, "dev"), 0o755); err != nil {
		return err
	}
	page := make([]byte, 512)
	page[0] = warnings
	// Write atomically, because the daemon may be reading the file.
	path := filepath.Join(dir, "dev/nvme0")
	return atomicfile.Write(path, page, 0o644)
}
