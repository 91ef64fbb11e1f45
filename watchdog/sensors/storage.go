package sensors

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/watchdog/health"
)

// storage is a Source for the free space and the write latency of the Raft log's directory.
type storage struct{ dir string }

func (s *storage) Name() string { return "storage" }

// writeSize is the size of the test write in bytes. A Raft log entry is smaller.
const writeSize = 4096

func (s *storage) Read(context.Context) ([]health.Observation, error) {
	var room unix.Statfs_t
	if err := unix.Statfs(s.dir, &room); errors.Is(err, fs.ErrNotExist) {
		return nil, absent("%s does not exist yet", s.dir)
	} else if err != nil {
		return []health.Observation{condition("disk_failed", s.dir, err.Error())}, nil
	}
	list := []health.Observation{{
		Rule:      "disk_free",
		Component: s.dir,
		Value:     float64(room.Bavail) * float64(room.Bsize) / (1 << 20),
	}}
	took, err := tryWrite(s.dir)
	if err != nil {
		return append(list, condition("disk_failed", s.dir, err.Error())), nil
	}
	return append(list, condition("disk_failed", s.dir, ""), health.Observation{
		Rule:      "disk_write",
		Component: s.dir,
		Value:     float64(took.Microseconds()) / 1000,
	}), nil
}

// tryWrite writes and syncs an unnamed temporary file in dir, and returns how long that took.
func tryWrite(dir string) (time.Duration, error) {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return 0, &os.PathError{Op: "write", Path: dir, Err: err}
	}
	f := os.NewFile(uintptr(fd), dir)
	defer f.Close()
	began := time.Now()
	if _, err := f.Write(make([]byte, writeSize)); err != nil {
		return 0, err
	}
	err = f.Sync()
	return time.Since(began), err // Sync must run before the clock is read
}
