// Command initrd is the init program in an appliance's signed kernel image. It finds the root file system that belongs
// to this kernel, mounts it with dm-verity, and executes bumpless from it.
package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/image/disk"
)

// program is the bumpless executable, and subcommand makes it run as PID 1.
const program, subcommand = "/usr/bin/bumpless", "boot"

// newRoot is the mount point of the root file system until switchRoot moves it to /.
const newRoot = "/sysroot"

func main() {
	err := start()
	fmt.Println("bumpless: boot failed:", err)
	// The watchdog will reset the host. Without a watchdog, the kernel panics when this process exits and then reboots.
	time.Sleep(failureDelay)
	os.Exit(1)
}

// failureDelay gives the operator time to read the error message.
const failureDelay = 10 * time.Second

// start boots the appliance. It returns only on failure.
func start() error {
	if err := mountKernelFiles(); err != nil {
		return err
	}
	loadModules()
	options, err := os.ReadFile("/proc/cmdline")
	if err != nil {
		return err
	}
	root, err := disk.ParseRoot(option(string(options), disk.RootOption))
	if err != nil {
		return fmt.Errorf("kernel command line: %w", err)
	}
	armWatchdog()
	version := option(string(options), disk.VersionOption)
	suspect := chooseVersion(version)
	partition, err := findRoot(root)
	if err != nil {
		abandonVersion(version, err)
		return err
	}
	if suspect {
		if err := verify(partition, root); err != nil {
			abandonVersion(version, err) // if there is no other version, try this one anyway
		}
	}
	if err := growData(partition); err != nil {
		fmt.Println("bumpless: cannot grow the data partition:", err)
	}
	device, err := openVerity("root", root, partition.Device())
	if err != nil {
		return err
	}
	if err := os.MkdirAll(newRoot, 0o755); err != nil {
		return err
	}
	if err := unix.Mount(device, newRoot, "squashfs", unix.MS_RDONLY|unix.MS_NODEV, ""); err != nil {
		return fmt.Errorf("mount the root file system: %w", err)
	}
	return switchRoot()
}

// option returns the value that follows the prefix name on the kernel command line, or "" if it is absent.
func option(cmdline, name string) string {
	for _, word := range strings.Fields(cmdline) {
		if value, ok := strings.CutPrefix(word, name); ok {
			return value
		}
	}
	return ""
}

func mountKernelFiles() error {
	for _, m := range [][2]string{{"proc", "/proc"}, {"sysfs", "/sys"}, {"devtmpfs", "/dev"}} {
		if err := os.MkdirAll(m[1], 0o755); err != nil {
			return err
		}
		if err := unix.Mount(m[0], m[1], m[0], unix.MS_NOSUID|unix.MS_NOEXEC, ""); err != nil {
			return fmt.Errorf("mount %s: %w", m[1], err)
		}
	}
	return nil
}

// switchRoot makes newRoot the root file system and replaces this process with bumpless.
func switchRoot() error {
	for _, dir := range []string{"/proc", "/sys", "/dev"} { // MS_MOVE also moves their submounts
		if err := unix.Mount(dir, newRoot+dir, "", unix.MS_MOVE, ""); err != nil {
			return fmt.Errorf("move %s to the new root: %w", dir, err)
		}
	}
	if err := unix.Chdir(newRoot); err != nil {
		return err
	}
	// The initramfs cannot be unmounted: the new root is mounted over it.
	if err := unix.Mount(".", "/", "", unix.MS_MOVE, ""); err != nil {
		return fmt.Errorf("move the new root to /: %w", err)
	}
	if err := unix.Chroot("."); err != nil {
		return err
	}
	return unix.Exec(program, []string{"bumpless", subcommand},
		[]string{"PATH=/usr/bin:/usr/sbin", "HOME=/", "TERM=vt102"})
}
