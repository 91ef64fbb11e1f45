package vm

import (
	"context"
	"fmt"
	"os/exec"
)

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
