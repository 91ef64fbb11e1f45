package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"bumpless/image/disk"
)

// Requests of the device mapper (linux/include/uapi/linux/dm-ioctl.h).
const (
	dmCreate  = 0xc138fd03
	dmSuspend = 0xc138fd06 // and resume
	dmLoad    = 0xc138fd09

	dmHeaderSize = 312 // sizeof(struct dm_ioctl)
	dmTargetSize = 40  // sizeof(struct dm_target_spec)
	dmReadOnly   = 1
)

// openVerity creates a read-only dm-verity device for the root file system and returns its path. The kernel verifies
// every block that is read from it.
func openVerity(name string, root disk.Root, device string) (string, error) {
	control, err := os.OpenFile("/dev/mapper/control", os.O_RDWR, 0)
	if err != nil {
		return "", fmt.Errorf("open the device mapper: %w", err)
	}
	defer control.Close()
	created, err := dm(control, dmCreate, name, nil)
	if err != nil {
		return "", fmt.Errorf("make a device for the root file system: %w", err)
	}
	if _, err := dm(control, dmLoad, name, verityTable(root, device)); err != nil {
		return "", fmt.Errorf("load the hash tree of %s: %w", device, err)
	}
	if _, err := dm(control, dmSuspend, name, nil); err != nil {
		return "", fmt.Errorf("activate dm-verity on %s: %w", device, err)
	}
	const deviceField = 40
	path := fmt.Sprintf("/dev/dm-%d", unix.Minor(binary.NativeEndian.Uint64(created[deviceField:])))
	return path, awaitDevice(path)
}

// verityTable returns one struct dm_target_spec followed by its parameters.
func verityTable(root disk.Root, device string) []byte {
	parameters := root.Target(device)
	b := make([]byte, dmTargetSize, dmTargetSize+len(parameters)+8)
	binary.NativeEndian.PutUint64(b[8:], uint64(root.Blocks*disk.Block/512)) // length in sectors
	copy(b[24:], "verity")
	b = append(b, parameters...)
	b = append(b, 0)
	return append(b, make([]byte, -len(b)&7)...)
}

// dm sends a device mapper ioctl with an optional table, and returns the header of the response.
func dm(control *os.File, request uintptr, name string, table []byte) ([]byte, error) {
	b := make([]byte, dmHeaderSize, dmHeaderSize+len(table))
	ne := binary.NativeEndian
	ne.PutUint32(b[0:], 4) // version of the interface
	ne.PutUint32(b[12:], uint32(dmHeaderSize+len(table)))
	ne.PutUint32(b[16:], dmHeaderSize) // where the table begins
	if table != nil {
		ne.PutUint32(b[20:], 1)
		ne.PutUint32(b[28:], dmReadOnly)
	}
	copy(b[48:], name)
	b = append(b, table...)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), request, uintptr(unsafe.Pointer(&b[0]))); errno != 0 {
		return nil, errno
	}
	return b[:dmHeaderSize], nil
}
