package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// leastFree bytes of the data partition: the site's log needs room, or the host leaves
// its site.
const leastFree = 64 << 20

// roomEvery is how often the data partition is looked at.
const roomEvery = time.Minute

// keepRoom on the data partition, for the life of the host.
func (m *machine) keepRoom() {
	told := ""
	for ; ; time.Sleep(roomEvery) {
		removed, err := makeRoom(dataDir, freeBytes)
		if len(removed) > 0 {
			m.log.Warn("the data partition was nearly full, and old logs were removed", "files", removed)
		}
		problem := ""
		if err != nil {
			problem = err.Error()
		}
		if problem != told && problem != "" {
			m.log.Error("data partition", "error", problem)
		}
		told = problem
	}
}

// makeRoom removes the oldest logs until there is room. Its error says what else takes
// most.
func makeRoom(dir string, free func(string) (int64, error)) (removed []string, err error) {
	var files []string
	for i := logFiles - 1; i > 0; i-- {
		files = append(files, fmt.Sprintf("%s/log/bumpless.log.%d", dir, i))
	}
	for {
		n, err := free(dir)
		if err != nil || n >= leastFree {
			return removed, err
		}
		if len(files) == 0 {
			return removed, fmt.Errorf("%d MB are free, %d are needed; the largest file is %s", n>>20, leastFree>>20, largest(dir))
		}
		if os.Remove(files[0]) == nil {
			removed = append(removed, files[0])
		}
		files = files[1:]
	}
}

// largest file below dir, with its size.
func largest(dir string) string {
	type file struct {
		path string
		size int64
	}
	var list []file
	_ = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // what cannot be read is left out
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
