package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// mountDirs gives a host its empty run directory, and its disk at DiskDir.
func mountDirs(disk string) error {
	if err := unix.Mount("run", RunDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755,size=64m"); err != nil {
		return fmt.Errorf("mount the run directory: %w", err)
	}
	if err := os.Mkdir(DiskDir, 0o700); err != nil {
		return fmt.Errorf("mount the disk: %w", err)
	}
	if err := unix.Mount(disk, DiskDir, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount the disk: %w", err)
	}
	return physicalPorts()
}

// physicalPorts makes both LAN ports appear as physical devices in /sys. The daemon uses physical ports to recognize
// a machine after a power cut. Without this mount, /sys would show another network namespace.
func physicalPorts() error {
	const ports = "/sys/class/net"
	if err := unix.Mount("ports", ports, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755,size=64k"); err != nil {
		return fmt.Errorf("mount %s: %w", ports, err)
	}
	for _, lan := range []string{LANA, LANB} {
		dir := filepath.Join(ports, lan)
		const permanent = "0\n"
		if err := errors.Join(
			os.MkdirAll(filepath.Join(dir, "device"), 0o755),
			os.WriteFile(filepath.Join(dir, "addr_assign_type"), []byte(permanent), 0o644),
		); err != nil {
			return fmt.Errorf("describe port %s: %w", lan, err)
		}
	}
	return nil
}
