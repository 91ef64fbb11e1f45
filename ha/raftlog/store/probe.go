package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// minFreeBytes is the free space below which Probe reports the disk as full.
const minFreeBytes = 1 << 20

// Probe tests the disk by writing and syncing one block in dir. It overwrites the block in place, as the Raft log does,
// to limit flash wear. It returns a *SlowError for a slow disk and ENOSPC for a full one.
func Probe(dir string) error {
	start := time.Now()
	f, err := os.OpenFile(filepath.Join(dir, "probe"), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write([]byte(start.UTC().Format(time.RFC3339)))
	var disk unix.Statfs_t
	if err = errors.Join(err, unix.Fdatasync(int(f.Fd())), unix.Fstatfs(int(f.Fd()), &disk), f.Close()); err != nil {
		return err
	}
	if took := time.Since(start); took > SlowWrite {
		return &SlowError{took}
	}
	if disk.Bavail*uint64(disk.Bsize) < minFreeBytes {
		return syscall.ENOSPC
	}
	return nil
}

// SlowError means that a write succeeded but took longer than SlowWrite.
type SlowError struct{ Took time.Duration }

func (e *SlowError) Error() string {
	return fmt.Sprintf("a write took %v", e.Took.Round(10*time.Millisecond))
}
