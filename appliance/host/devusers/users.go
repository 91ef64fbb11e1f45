// Package devusers finds the processes that use a character device. A watchdog or serial port does not work as the
// daemon expects if another process has it open.
package devusers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Process is a process that uses a device.
type Process struct {
	ID    int
	Words []string // command line; empty for a kernel thread
}

func (p Process) String() string {
	return fmt.Sprintf("%.60s (process %d)", filepath.Base(p.Words[0]), p.ID)
}

// Users returns the processes that have one of the devices open, and any getty that is waiting for a carrier on one of
// them. It does not open the devices. Without root, it cannot see the open files of other users' processes.
func Users(devices ...string) (list []Process) {
	var numbers []uint64
	for _, d := range devices {
		if real, err := filepath.EvalSymlinks(d); err == nil && real != d {
			devices = append(devices, real) // d is a symlink such as /dev/serial/by-id/NAME
		}
		var st unix.Stat_t
		if unix.Stat(d, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFCHR {
			numbers = append(numbers, st.Rdev)
		}
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // fails for a malformed pattern only
	for _, dir := range processes {
		line, err := os.ReadFile(filepath.Join(dir, "cmdline"))
		id, err2 := strconv.Atoi(filepath.Base(dir))
		if err != nil || err2 != nil {
			continue // the process has exited
		}
		p := Process{ID: id, Words: strings.Split(strings.TrimRight(string(line), "\x00"), "\x00")}
		if hasOpen(dir, numbers) || p.waitsFor(devices) {
			list = append(list, p)
		}
	}
	return list
}

func hasOpen(process string, numbers []uint64) bool {
	files, _ := filepath.Glob(filepath.Join(process, "fd/*"))
	return slices.ContainsFunc(files, func(f string) bool {
		// Check the link's target by name first, because Stat would block on an unresponsive file system.
		if name, err := os.Readlink(f); err != nil || !strings.HasPrefix(name, "/dev/") {
			return false
		}
		var st unix.Stat_t
		return unix.Stat(f, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFCHR && slices.Contains(numbers, st.Rdev)
	})
}

// waitsFor reports whether p is a getty that has one of the devices on its command line.
func (p Process) waitsFor(devices []string) bool {
	return strings.HasSuffix(p.Words[0], "getty") && slices.ContainsFunc(devices, func(d string) bool {
		return slices.Contains(p.Words[1:], strings.TrimPrefix(d, "/dev/"))
	})
}
