package vm

import (
	"context"
	"encoding/binary"
	"fmt"
	"os/exec"

	"bumpless/appliance/host/input"
)

// ImageMiB returns the virtual size of the disk in an image, in MiB. The size must be a whole number of MiB.
func ImageMiB(path, format string) (int, error) {
	size, err := ImageBytes(path, format)
	if err == nil && size%(1<<20) != 0 {
		return 0, fmt.Errorf("the disk has %d bytes: want whole MiB (enlarge it with `qemu-img resize`)", size)
	}
	return int(size >> 20), err
}

// ImageBytes returns the virtual size of the disk in an image, which must be 1 byte to 16 TiB.
func ImageBytes(path, format string) (int64, error) {
	f, err := input.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return VirtualBytes(f, format)
}

// VirtualBytes is like ImageBytes, for an open file.
func VirtualBytes(f input.File, format string) (int64, error) {
	size := f.Size()
	if format == "qcow2" {
		// A qcow2 header starts with the magic, the version, the backing file's location and the cluster size, followed
		// by the disk size (QEMU, docs/interop/qcow2.txt).
		var head [32]byte
		if _, err := f.ReadAt(head[:], 0); err != nil || string(head[:4]) != "QFI\xfb" {
			return 0, fmt.Errorf("%s is not a qcow2 image", f.Path)
		}
		size = int64(binary.BigEndian.Uint64(head[24:]))
	}
	if size <= 0 || size > 16<<40 {
		return 0, fmt.Errorf("the disk has %d bytes: want 1 byte to 16 TiB", size)
	}
	return size, nil
}

// mustGrow reports whether a local image is smaller than d.SizeMiB, and returns an error if it cannot be enlarged.
// It ignores an unreadable image, because QEMU reports that problem with its cause.
func mustGrow(d Disk) (bool, error) {
	if !d.Local {
		return false, nil
	}
	has, err := ImageMiB(d.Path, d.Format)
	if err != nil || has >= d.SizeMiB {
		return false, nil
	}
	if device, _ := IsDevice(d.Path); device { // ImageMiB has just opened the path, so this cannot fail
		return true, fmt.Errorf("the block device has %d MiB: extend it first", has)
	}
	return true, Fits(d)
}

// Grow enlarges a local image to d.SizeMiB, and never shrinks it. tool is the path of qemu-img. No guest may have
// the image open.
func Grow(ctx context.Context, d Disk, tool string) error {
	if must, err := mustGrow(d); !must || err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, tool, "resize", "-q", "-f", d.Format, d.Path,
		fmt.Sprintf("%dM", d.SizeMiB)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("qemu-img resize: %w: %.200s", err, out)
	}
	return nil
}
