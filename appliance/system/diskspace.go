package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/host/diskspace"
)

// minFreeBytes is the space to keep free on the data partition. If the Raft log runs out of space, the host drops out
// of its site.
const minFreeBytes = 64 << 20

// spaceCheckInterval is how often the free space of the data partition is checked.
const spaceCheckInterval = time.Minute

// watchFreeSpace periodically frees space on the data partition. It never returns.
func (m *machine) watchFreeSpace() {
	reported := ""
	for ; ; time.Sleep(spaceCheckInterval) {
		removed, err := freeSpace(dataDir, diskspace.Free)
		if len(removed) > 0 {
			m.log.Warn("removed old log files because the data partition was nearly full", "files", removed)
		}
		problem := ""
		if err != nil {
			problem = err.Error()
		}
		if problem != reported && problem != "" {
			m.log.Error("cannot free enough space on the data partition", "error", problem)
		}
		reported = problem
	}
}

// freeSpace removes the oldest log files until minFreeBytes are free. If that is not enough, its error names the
// largest file.
func freeSpace(dir string, free func(string) (int64, error)) (removed []string, err error) {
	var files []string
	for i := logFiles - 1; i > 0; i-- {
		files = append(files, fmt.Sprintf("%s/log/bumpless.log.%d", dir, i))
	}
	for {
		n, err := free(dir)
		if err != nil || n >= minFreeBytes {
			return removed, err
		}
		if len(files) == 0 {
			return removed, fmt.Errorf("only %d MB are free, but %d MB are needed; the largest file is %s",
				n>>20, minFreeBytes>>20, largest(dir))
		}
		if os.Remove(files[0]) == nil {
			removed = append(removed, files[0])
		}
		files = files[1:]
	}
}

// largest returns the path and size of the largest file under dir, formatted for a message.
func largest(dir string) string {
	type file struct {
		path string
		size int64
	}
	var list []file
	_ = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // skip unreadable entries and special files
		}
		if info, err := d.Info(); err == nil {
			list = append(list, file{path, info.Size()})
		}
		return nil
	})
	if len(list) == 0 {
		return "unknown"
	}
	f := slices.MaxFunc(list, func(a, b file) int { return int((a.size - b.size) >> 10) })
	return fmt.Sprintf("%s with %d MB", f.path, f.size>>20)
}
