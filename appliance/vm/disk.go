//go:build linux

package vm

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/diskspace"
	"bumpless/appliance/host/rbd"
)

// Disk is a guest's disk, backed by one image file, block device or Ceph image.
type Disk struct {
	Path   string
	Format string // raw or qcow2
	// Local is true if each host has its own image, whose content is transferred when the guest moves. Otherwise
	// all hosts access the same image at Path.
	Local   bool
	SizeMiB int // size of a local image, which a move creates on the destination
	// ReadOnly is true if the image is never written. Both instances of a move, and other guests, may then have it
	// open at the same time.
	ReadOnly bool
	// Bus is VirtioDisk, or SATA or SCSI for an operating system without virtio drivers.
	Bus string
	CD  bool // the image is a disc in a CD drive; ReadOnly is then true
	// Serial and WWN identify the disk to the guest. Either may be "". WWN has 16 hexadecimal digits.
	Serial, WWN string
	Address     PCIAddress // of a VirtioDisk
	// Ceph is the Ceph image, in which case Path is only its name. It is nil for a file or a block device.
	Ceph *rbd.Image
}

// Values of Disk.Bus.
const (
	VirtioDisk = "virtio"
	SATA       = "sata"
	SCSI       = "scsi"
)

// Node returns the name of the QEMU block node for the i-th disk. Both ends of a move use the same name.
func Node(i int) string { return fmt.Sprintf("d%d", i) }

// DataNode returns the name of the block node below Node(i), which reads the image's format.
func DataNode(i int) string { return Node(i) + "-data" }

// TopNode returns QEMU's options for Node(i), which passes every request on to the node named child. The child is
// DataNode(i), except while a backup has put a filter between the two. Such a filter cannot be above Node(i), because
// QEMU starts mirrors only on a node that has no parent.
func (d Disk) TopNode(i int, child string) map[string]any {
	return map[string]any{
		"driver":    "raw",
		"node-name": Node(i),
		"cache":     map[string]bool{"direct": true, "no-flush": false},
		"discard":   "unmap",
		"read-only": d.ReadOnly,
		"file":      child,
	}
}

// LocalNodes returns the block nodes of the local disks, whose content a move must transfer.
func (s Spec) LocalNodes() (nodes []string) {
	for i, d := range s.Disks {
		if d.Local {
			nodes = append(nodes, Node(i))
		}
	}
	return nodes
}

// WrittenDisks returns the paths of the guest's writable disks, except Ceph images.
func (s Spec) WrittenDisks() (paths []string) {
	for _, d := range s.Disks {
		if !d.ReadOnly && d.Ceph == nil {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// IsDevice reports whether path is a device rather than an image file.
func IsDevice(path string) (bool, error) {
	info, err := os.Stat(path)
	if err != nil {
		return false, fmt.Errorf("check disk: %w", err)
	}
	return info.Mode()&fs.ModeDevice != 0, nil
}

// ImageTool returns the path of the qemu-img that is installed next to the given QEMU binary.
func ImageTool(qemu string) string {
	if strings.ContainsRune(qemu, '/') {
		return filepath.Join(filepath.Dir(qemu), "qemu-img")
	}
	return "qemu-img"
}

// Fits returns an error unless the file system has room for the disk's full size. An image is sparse and starts small,
// so without this check the file system could fill up later, while the guest is writing.
func Fits(d Disk) error {
	free, err := diskspace.Free(existing(d.Path))
	if err != nil {
		return err
	}
	var old unix.Stat_t
	if unix.Stat(d.Path, &old) == nil {
		free += old.Blocks * 512 // the existing image's blocks will be freed or reused
	}
	if free>>20 < int64(d.SizeMiB) {
		return NoRoomError(fmt.Sprintf("only %d MiB are free in folder %s: free some space, or move the guest elsewhere",
			free>>20, filepath.Dir(d.Path)))
	}
	return nil
}

// NoRoomError reports that a file system has too little space for an image.
type NoRoomError string

func (e NoRoomError) Error() string { return string(e) }

// QEMU locks single bytes of an image. Offsets from 100 mark the permissions that it holds, and offsets from 200
// the permissions that it denies to others (block/file-posix.c, RAW_LOCK_PERM_BASE).
const lockFrom, lockBytes = 100, 200

// InUse reports whether a QEMU process has the image open. It returns an error if the file system has no locks.
func InUse(image *os.File) (bool, error) {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: lockFrom, Len: lockBytes}
	err := unix.FcntlFlock(image.Fd(), unix.F_OFD_GETLK, &lock)
	return err == nil && lock.Type != unix.F_UNLCK, err
}

// IsWritten reports whether a QEMU process has the image open for writing.
func IsWritten(image *os.File) bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: lockFrom + 1, Len: 1} // BLK_PERM_WRITE is bit 1
	return unix.FcntlFlock(image.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// ErrDiskInUse is wrapped by the error of a start that failed because another process has locked one of the disks.
var ErrDiskInUse = errors.New("one of its disks is in use by another virtual machine or program")
