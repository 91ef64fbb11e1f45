package vm

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// ImageMiB is the size of the disk in an image, in MiB.
func ImageMiB(path, format string) (int, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd) // of a block device, too
	if err != nil {
		return 0, err
	}
	if format == "qcow2" {
		// docs/interop/qcow2.txt: magic, version, backing file (16 bytes), cluster bits, size.
		var head [32]byte
		if _, err := f.ReadAt(head[:], 0); err != nil || string(head[:4]) != "QFI\xfb" {
			return 0, fmt.Errorf("%s is no qcow2 image", path)
		}
		size = int64(binary.BigEndian.Uint64(head[24:]))
	}
	const mib = 1 << 20
	if size <= 0 || size%mib != 0 || size/mib > 16<<20 {
		return 0, fmt.Errorf("its disk has %d bytes: want whole MiB, and 16 TiB at most (`qemu-img resize` makes it larger)", size)
	}
	return int(size / mib), nil
}

// mustGrow tells whether a local image is smaller than its definition says. The error says why it
// cannot grow. An image that cannot be read is left to QEMU, which names the cause.
func mustGrow(d Disk) (bool, error) {
	if !d.Local {
		return false, nil
	}
	has, err := ImageMiB(d.Path, d.Format)
	if err != nil || has >= d.SizeMiB {
		return false, nil
	}
	if device, _ := IsDevice(d.Path); device { // it was just read
		return true, fmt.Errorf("the block device has %d MiB: extend it first", has)
	}
	return true, Fits(d)
}

// Grow makes a local image as large as its definition says, with qemu-img at tool. No guest may have
// it open. An image is never made smaller.
func Grow(ctx context.Context, d Disk, tool string) error {
	if must, err := mustGrow(d); !must || err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, tool, "resize", "-q", "-f", d.Format, d.Path, fmt.Sprintf("%dM", d.SizeMiB)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("qemu-img resize: %w: %.200s", err, out)
	}
	return nil
}
