package xen

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"bumpless/migrate/timeout"

	"golang.org/x/sys/unix"
)

// writesPoll is the interval between checks for in-flight writes. Most writes complete within a millisecond.
const writesPoll = time.Millisecond

// AwaitWrites waits until the block devices have no in-flight writes.
//
// Dom0's kernel completes a guest's requests even after the guest is suspended or destroyed. A moved guest resubmits
// its unanswered requests. If an old request completed after that, it could overwrite newer data.
func AwaitWrites(ctx context.Context, devices []string) error {
	return timeout.Poll(ctx, writesPoll, "the guest's last writes were on their way to its disks",
		func() (bool, error) {
			writing, err := Writing(devices)
			return !writing, err
		})
}

// Writing reports whether any of the block devices has in-flight writes. A device that no longer exists has none,
// because the kernel ends them when it removes the device.
func Writing(devices []string) (bool, error) {
	for _, path := range devices {
		var about unix.Stat_t
		err := unix.Stat(path, &about)
		n := 0
		if err == nil {
			n, err = writesIn(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(about.Rdev), unix.Minor(about.Rdev)))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("check disk %s for in-flight writes: %w", path, err)
		}
		if n > 0 {
			return true, nil
		}
	}
	return false, nil
}

// writesIn returns the number of in-flight writes from a device's sysfs folder. The file lists reads, then writes.
func writesIn(folder string) (writes int, err error) {
	text, err := os.ReadFile(filepath.Join(folder, "inflight"))
	if err != nil {
		return 0, err
	}
	var reads int
	if _, err := fmt.Sscan(string(text), &reads, &writes); err != nil {
		return 0, fmt.Errorf("%s/inflight holds %.40q, want two numbers: %w", folder, text, err)
	}
	return writes, nil
}
