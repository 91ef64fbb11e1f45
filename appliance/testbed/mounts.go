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

// UseTmpfs puts temporary files, and so the hosts' disks, into memory: on a busy disk one fsync can take longer than
// an election. The mount is private to the test bed; call Enter first. QEMU opens disks with O_DIRECT, which tmpfs
// supports since Linux 6.6; on older kernels the files stay on the disk.
func UseTmpfs() error {
	dir := filepath.Join(os.TempDir(), "bl")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return UseTmpfsAt(dir)
}

// UseTmpfsAt is like UseTmpfs, but creates no mount point. It hides the content of the existing folder dir.
func UseTmpfsAt(dir string) error {
	if err := unix.Mount("test", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777"); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", dir, err)
	}
	probe, err := os.OpenFile(filepath.Join(dir, "probe"), os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600)
	if err != nil {
		return unix.Unmount(dir, 0)
	}
	probe.Close()
	return os.Setenv("TMPDIR", dir)
}
