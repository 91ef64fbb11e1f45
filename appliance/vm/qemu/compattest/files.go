package compattest

import (
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
	"bumpless/image/build"
)

// Kernel locates the Linux kernel that the test guest boots, and its modules.
type Kernel struct {
	Image   string // path of the kernel image
	Modules string // directory of the kernel modules
}

// HostKernel returns the running kernel, at the paths that Linux distributions use.
func HostKernel() (Kernel, error) {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return Kernel{}, fmt.Errorf("read the kernel's release: %w", err)
	}
	release := unix.ByteSliceToString(name.Release[:])
	return Kernel{Image: "/boot/vmlinuz-" + release, Modules: "/lib/modules/" + release}, nil
}

// guestDrivers are the kernel modules for the devices that the test guest uses. Its other devices have no driver,
// but their state is still migrated.
var guestDrivers = []string{"virtio_pci", "virtio_net", "virtio_blk", "virtio_console", "virtio_scsi", "sd_mod"}

// makeInitramfs writes the test guest's initramfs to path. It contains this program and its shared libraries.
func makeInitramfs(k Kernel, path string) error {
	files, err := programFiles()
	if err != nil {
		return fmt.Errorf("pack the test guest: %w", err)
	}
	archive, err := build.Initramfs(k.Modules, guestDrivers, files...)
	if err != nil {
		return fmt.Errorf("pack the test guest with the kernel's drivers in %s: %w", k.Modules, err)
	}
	if err := os.WriteFile(path, archive, 0o600); err != nil {
		return fmt.Errorf("pack the test guest: %w", err)
	}
	return nil
}

// programFiles returns this program as the file init, and the shared libraries that this process has mapped.
func programFiles() ([]build.File, error) {
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	files := []build.File{{Path: "init", Mode: 0o755, Data: program}}
	loader, err := interpreter("/proc/self/exe")
	if loader == "" || err != nil {
		return files, err
	}
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return nil, err
	}
	paths := append(libraries(string(maps)), loader)
	packed := map[string]bool{}
	for _, path := range paths {
		inside := strings.TrimPrefix(path, "/")
		if packed[inside] {
			continue
		}
		packed[inside] = true
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		files = append(files, build.File{Path: inside, Mode: 0o755, Data: data})
	}
	return files, nil
}

// interpreter returns the dynamic loader of an ELF program, or "" if the program is static.
func interpreter(path string) (string, error) {
	f, err := elf.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	section := f.Section(".interp")
	if section == nil {
		return "", nil
	}
	b, err := section.Data()
	return strings.TrimRight(string(b), "\x00"), err
}

// libraries returns the paths of the shared libraries in the content of a /proc/PID/maps file.
func libraries(maps string) (paths []string) {
	for line := range strings.Lines(maps) {
		fields := strings.Fields(line) // address, access, offset, device, inode, path
		if len(fields) == 6 && strings.HasPrefix(fields[5], "/") && strings.Contains(filepath.Base(fields[5]), ".so") {
			paths = append(paths, fields[5])
		}
	}
	return paths
}

const (
	name      = "qemu-test"
	memoryMiB = 320
	diskBytes = 1 << 20
)

// nowhere is an invalid bridge name. It leaves the test guest's tap unconnected to any network.
const nowhere = "/"

// spec returns the virtual hardware of the test guest.
func spec(o Options, initrd string) vm.Spec {
	disk := func(bus string) vm.Disk {
		return vm.Disk{Path: filepath.Join(o.Dir, bus+".img"), Format: "raw", Bus: bus}
	}
	return vm.Spec{
		Name:      name,
		MemoryMiB: memoryMiB,
		VCPUs:     2,
		Machine:   o.Machine,
		CPU:       "max",
		Accel:     o.Accel,
		Kernel:    o.Kernel.Image,
		Initrd:    initrd,
		Cmdline:   "console=ttyS0 quiet panic=-1 -- " + GuestCommand,
		Ports: []vm.Port{
			{MAC: "52:54:00:00:00:01", Bridge: nowhere},
			{MAC: "52:54:00:00:00:02", Bridge: nowhere, Model: vm.E1000e},
		},
		Disks:     []vm.Disk{disk(vm.VirtioDisk), disk(vm.SCSI), disk(vm.SATA)},
		Agent:     true,
		Heartbeat: true,
		Display:   true,
		Watchdog:  vm.WatchdogReset,
	}
}

// makeDisks creates a zero-filled image for each disk.
func makeDisks(disks []vm.Disk) (err error) {
	for _, d := range disks {
		err = errors.Join(err, os.WriteFile(d.Path, make([]byte, diskBytes), 0o600))
	}
	if err != nil {
		return fmt.Errorf("create the test guest's disks: %w", err)
	}
	return nil
}
