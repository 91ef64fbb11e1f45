package hostmem

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// FreeMiB returns the kernel's estimate of the available memory. The result is capped by the memory limits of the
// daemon's cgroup and its ancestors, which also apply to guests.
func FreeMiB() (int, error) {
	free, err := availableMiB()
	if err != nil {
		return 0, err
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return 0, fmt.Errorf("read this process's control group: %w", err)
	}
	limit, limited, err := groupMiB("/sys/fs/cgroup", string(own))
	if limited {
		free = min(free, limit)
	}
	return free, err
}

func availableMiB() (int, error) {
	b, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, fmt.Errorf("read the free memory: %w", err)
	}
	for _, line := range strings.Split(string(b), "\n") {
		if rest, ok := strings.CutPrefix(line, "MemAvailable:"); ok {
			kib, err := strconv.Atoi(strings.Fields(rest + " x")[0])
			return kib >> 10, err
		}
	}
	return 0, fmt.Errorf("read the free memory: /proc/meminfo has no MemAvailable")
}

// groupMiB returns how much more memory the process's cgroup v2 and its ancestors allow, and whether any has a limit.
// cgroups is the content of /proc/self/cgroup. The amount is memory.max minus memory.current, plus reclaimable page
// cache.
func groupMiB(root, cgroups string) (free int, limited bool, err error) {
	path := ""
	for _, line := range strings.Split(cgroups, "\n") {
		if rest, ok := strings.CutPrefix(line, "0::"); ok {
			path = rest
		}
	}
	for ; path != "" && path != "/" && path != "."; path = filepath.Dir(path) {
		dir := filepath.Join(root, path)
		most, err := bytesIn(filepath.Join(dir, "memory.max"), "")
		if errors.Is(err, fs.ErrNotExist) || most < 0 {
			continue
		}
		used, err2 := bytesIn(filepath.Join(dir, "memory.current"), "")
		cache, err3 := bytesIn(filepath.Join(dir, "memory.stat"), "inactive_file ")
		if err := errors.Join(err, err2, err3); err != nil {
			return 0, true, fmt.Errorf("read the memory limit of the control group: %w", err)
		}
		if left := int(max(0, most-used+cache) >> 20); !limited || left < free {
			free, limited = left, true
		}
	}
	return free, limited, nil
}

// bytesIn reads a byte count from a cgroup file, from the first line that starts with key. It returns -1 for "max"
// (kernel, Documentation/admin-guide/cgroup-v2.rst).
func bytesIn(file, key string) (int64, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for _, line := range strings.Split(string(b), "\n") {
		text, ok := strings.CutPrefix(line, key)
		switch {
		case !ok:
		case text == "max":
			return -1, nil
		default:
			return strconv.ParseInt(strings.TrimSpace(text), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no line %q", file, key)
}

// TakenMiB returns the memory that a process has allocated: its private pages, plus the blocks of its open memfds.
// The resident set alone would miss memfd pages that a migrator wrote and the process has not touched yet.
func TakenMiB(pid int) (int, error) {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	b, err := os.ReadFile(filepath.Join(proc, "statm"))
	if err != nil {
		return 0, err
	}
	var size, resident, shared int64 // proc(5), in pages
	if _, err := fmt.Sscan(string(b), &size, &resident, &shared); err != nil {
		return 0, fmt.Errorf("%s/statm: %q", proc, b) // the process is exiting
	}
	taken := (resident - shared) * int64(os.Getpagesize())
	files, err := os.ReadDir(filepath.Join(proc, "fd"))
	if err != nil {
		return 0, err
	}
	for _, f := range files {
		path := filepath.Join(proc, "fd", f.Name())
		var about unix.Stat_t
		if name, err := os.Readlink(path); err != nil || !strings.HasPrefix(name, "/memfd:") ||
			unix.Stat(path, &about) != nil {
			continue // not a memfd, or closed meanwhile
		}
		taken += about.Blocks * 512
	}
	return int(taken >> 20), nil
}
