// Package devusers says which processes use a character device: a watchdog or a serial port
// that somebody else has open does not do what the daemon expects of it.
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

// Process that uses a device.
type Process struct {
	ID    int
	Words []string // its command line; empty of a thread of the kernel
}

func (p Process) String() string {
	return fmt.Sprintf("%.60s (process %d)", filepath.Base(p.Words[0]), p.ID)
}

// Users are the processes that have one of the devices open, and gettys that wait for a
// serial port's carrier to open it. The devices themselves are not opened. Only root sees
// the files of other users' processes.
func Users(devices ...string) (list []Process) {
	var numbers []uint64
	for _, d := range devices {
		if real, err := filepath.EvalSymlinks(d); err == nil && real != d {
			devices = append(devices, real) // such as /dev/serial/by-id/NAME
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
			continue // it has ended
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
		// The link's name first: to follow one into a file system that does not answer blocks.
		if name, err := os.Readlink(f); err != nil || !strings.HasPrefix(name, "/dev/") {
			return false
		}
		var st unix.Stat_t
		return unix.Stat(f, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFCHR && slices.Contains(numbers, st.Rdev)
	})
}

// waitsFor one of the devices: it is a getty, and names it.
func (p Process) waitsFor(devices []string) bool {
	return strings.HasSuffix(p.Words[0], "getty") && slices.ContainsFunc(devices, func(d string) bool {
		return slices.Contains(p.Words[1:], strings.TrimPrefix(d, "/dev/"))
	})
}
