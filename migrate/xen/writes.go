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

// writesPoll is how often a disk is asked for its writes. Most end within a millisecond.
const writesPoll = time.Millisecond

// AwaitWrites returns when no write is on its way to these block devices of this host.
//
// Dom0's kernel carries out a guest's requests after the guest is suspended, and after it is gone.
// A guest that was moved sends again what had not been answered. If the old request came later, it
// would undo what the guest has written since.
func AwaitWrites(ctx context.Context, devices []string) error {
	return timeout.Poll(ctx, writesPoll, "the guest's last writes were on their way to its disks", func() (bool, error) {
		writing, err := Writing(devices)
		return !writing, err
	})
}

// Writing tells whether writes are on their way to any of the devices. To one that is gone there are
// none: the kernel ends them when it removes a device.
func Writing(devices []string) (bool, error) {
	for _, path := range devices {
		var about unix.Stat_t
		err := unix.Stat(path, &about)
		n := 0
		if err == nil {
			n, err = writesIn(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(about.Rdev), unix.Minor(about.Rdev)))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("look for writes to disk %s: %w", path, err)
		}
		if n > 0 {
			return true, nil
		}
	}
	return false, nil
}

// writesIn progress, as the kernel says in a device's folder: reads, then writes.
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
