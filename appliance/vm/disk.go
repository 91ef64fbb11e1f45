package vm

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/rbd"
)

// Disk of a guest, on one image file or block device.
type Disk struct {
	Path   string
	Format string // raw or qcow2
	// Local: the image belongs to this host alone, and its content goes along
	// when the guest moves. Otherwise every host reaches the same image by Path.
	Local   bool
	SizeMiB int // of a local image, which is made at a move's destination
	// Replicated: another host keeps a second copy of a local image.
	Replicated bool
	// ReadOnly: nobody writes to the image, so that both copies of a move, and
	// other guests, may have it open at the same time.
	ReadOnly bool
	// Bus: VirtioDisk, or SATA or SCSI for a system without virtio drivers.
	Bus string
	CD  bool // a drive with this disc, of which ReadOnly is true
	// Ceph has the image, and Path is only its name; nil for a file or a block device.
	Ceph *rbd.Image
}

// Buses of disks.
const (
	VirtioDisk = "virtio"
	SATA       = "sata"
	SCSI       = "scsi"
)

// Node is the name of the i-th disk's block node in QEMU. Both ends of a move
// name it so.
func Node(i int) string { return fmt.Sprintf("d%d", i) }

// LocalNodes are the nodes of the disks whose content must go along.
func (s Spec) LocalNodes() (nodes []string) {
	for i, d := range s.Disks {
		if d.Local {
			nodes = append(nodes, Node(i))
		}
	}
	return nodes
}

// WrittenDisks are the paths of the disks that the guest writes to.
func (s Spec) WrittenDisks() (paths []string) {
	for _, d := range s.Disks {
		if !d.ReadOnly && d.Ceph == nil {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// ReplicatedNodes are the nodes of the disks that another host has a second copy of.
func (s Spec) ReplicatedNodes() (nodes []string) {
	for i, d := range s.Disks {
		if d.Replicated {
			nodes = append(nodes, Node(i))
		}
	}
	return nodes
}

func IsDevice(path string) (bool, error) {
	info, err := os.Stat(path)
	if err != nil {
		return false, fmt.Errorf("look at disk: %w", err)
	}
	return info.Mode()&fs.ModeDevice != 0, nil
}

// MakeImage makes an empty one in the place of what was there, with qemu-img at tool.
func MakeImage(d Disk, tool string) error {
	if err := Fits(d); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(d.Path), 0o700); err != nil {
		return err
	}
	fresh := d.Path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := createImage(fresh, d, tool); err != nil {
		return errors.Join(err, os.RemoveAll(fresh))
	}
	return os.Rename(fresh, d.Path)
}

func createImage(path string, d Disk, tool string) error {
	if d.Format != "raw" {
		out, err := exec.Command(tool, "create", "-q", "-f", d.Format, path, fmt.Sprintf("%dM", d.SizeMiB)).CombinedOutput()
		if err != nil {
			return fmt.Errorf("qemu-img: %w: %.200s", err, out)
		}
		return nil
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(int64(d.SizeMiB)<<20), f.Close())
}

// ImageTool is the qemu-img beside the QEMU that is used.
func ImageTool(qemu string) string {
	if strings.ContainsRune(qemu, '/') {
		return filepath.Join(filepath.Dir(qemu), "qemu-img")
	}
	return "qemu-img"
}

// Fits tells whether the whole disk has room, not just what is written yet: a
// guest must not meet a full file system later.
func Fits(d Disk) error {
	var fsys unix.Statfs_t
	if err := unix.Statfs(existing(d.Path), &fsys); err != nil {
		return fmt.Errorf("ask for the free space of %s: %w", filepath.Dir(d.Path), err)
	}
	free := int64(fsys.Bavail) * fsys.Bsize
	var old unix.Stat_t
	if unix.Stat(d.Path, &old) == nil {
		free += old.Blocks * 512 // it goes
	}
	if free>>20 < int64(d.SizeMiB) {
		return fmt.Errorf("%d MiB are free in %s: make room, or move the guest elsewhere", free>>20, filepath.Dir(d.Path))
	}
	return nil
}

// QEMU locks single bytes of an image, from 100 on for what it does with it and from
// 200 on for what it does not share (block/file-posix.c, RAW_LOCK_PERM_BASE).
const lockFrom, lockBytes = 100, 200

// InUse tells whether a QEMU has the image open; an error when its file system has no locks.
func InUse(image *os.File) (bool, error) {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: lockFrom, Len: lockBytes}
	err := unix.FcntlFlock(image.Fd(), unix.F_OFD_GETLK, &lock)
	return err == nil && lock.Type != unix.F_UNLCK, err
}

// ErrDiskInUse is wrapped by the error of a start that failed because another process has locked one of the disks.
var ErrDiskInUse = errors.New("one of its disks is in use by another virtual machine or program")
