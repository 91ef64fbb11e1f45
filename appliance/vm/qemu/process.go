package qemu

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
)

// processFile is the file in an instance's directory that identifies the instance's process. Only root can write it.
const processFile = "process"

// process identifies a process for as long as the host runs. The PID alone could be reused.
type process struct {
	pid     int
	started uint64 // in clock ticks since the boot
}

// processStat is the part of /proc/PID/stat that Find needs (proc_pid_stat(5)).
type processStat struct {
	process
	session int
	threads int
	exiting bool // the thread has left the program for good
	exited  bool
}

func (r *Runner) procFile(pid int, name string) string {
	return filepath.Join(cmp.Or(r.proc, "/proc"), strconv.Itoa(pid), name)
}

// isGone reports whether err means that a process no longer exists.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) }

func (r *Runner) stat(pid int) (processStat, error) {
	b, err := os.ReadFile(r.procFile(pid, "stat"))
	if err != nil {
		return processStat{}, err
	}
	return parseStat(pid, b)
}

func parseStat(pid int, b []byte) (processStat, error) {
	// The process chooses its name, which may contain spaces and parentheses. The fields count from the state.
	const state, session, flags, threads, started = 0, 3, 6, 17, 19
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) <= started {
		return processStat{}, fmt.Errorf("the status of process %d has only %d fields", pid, len(fields))
	}
	s := processStat{process: process{pid: pid}}
	var bits uint64
	numbers := strings.Join([]string{fields[session], fields[flags], fields[threads], fields[started]}, " ")
	if _, err := fmt.Sscan(numbers, &s.session, &bits, &s.threads, &s.started); err != nil {
		return processStat{}, fmt.Errorf("the status of process %d: %w", pid, err)
	}
	s.exiting, s.exited = bits&pfExiting != 0, (fields[state] == "Z" || fields[state] == "X") && s.threads <= 1
	return s, nil
}

// pfExiting is the kernel's flag PF_EXITING.
const pfExiting = 0x4

// devicesFlag is a file in the directory of an instance that has passed-through devices.
const devicesFlag = "devices"

// exiting reports whether all threads of the instance's process are exiting. QEMU's disks are uncached and use no
// asynchronous system calls, so no write is in progress then. A passed-through device works until the process is gone.
func (r *Runner) exiting(c vm.Instance) bool {
	if _, err := os.Lstat(filepath.Join(c.Dir, devicesFlag)); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	threads, err := os.ReadDir(r.procFile(c.PID, "task"))
	// A listing can miss a new thread. The second round sees the number of threads at a time when none could create one.
	for _, t := range append(threads, threads...) {
		b, err := os.ReadFile(r.procFile(c.PID, filepath.Join("task", t.Name(), "stat")))
		if err != nil {
			return false
		}
		if s, err := parseStat(c.PID, b); err != nil || !s.exiting || s.threads != len(threads) {
			return false
		}
	}
	return err == nil && len(threads) > 0
}

// recordProcess writes the processFile of a new instance.
func (r *Runner) recordProcess(dir string, pid int) error {
	s, err := r.stat(pid)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, processFile), fmt.Appendf(nil, "%d %d\n", s.pid, s.started), 0o600)
}

// recordedProcesses returns the contents of all processFiles, by the name of the instance's directory.
func (r *Runner) recordedProcesses() (map[string]process, error) {
	entries, err := os.ReadDir(r.Root())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	records := map[string]process{}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		b, err := os.ReadFile(filepath.Join(r.Root(), e.Name(), processFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		var p process
		// A file without its newline is still being written, and counts as missing.
		if _, err := fmt.Sscan(string(b), &p.pid, &p.started); err == nil && bytes.HasSuffix(b, []byte("\n")) {
			records[e.Name()] = p
		}
	}
	return records, nil
}

// startedByRoot reports whether the process has credentials that only this daemon's user can give it: the daemon's own
// user ID, or the user ID of the guest's QEMU. Any user can run a set-user-ID program with arguments of their choice,
// so such a program does not count.
func (r *Runner) startedByRoot(pid int, guest string) (bool, error) {
	status, err := os.ReadFile(r.procFile(pid, "status"))
	if err != nil {
		return false, err
	}
	_, ids, _ := strings.Cut(string(status), "\nUid:")
	var user int
	if _, err := fmt.Sscan(ids, &user); err != nil {
		return false, fmt.Errorf("the real user ID of process %d: %w", pid, err)
	}
	if user != os.Geteuid() {
		return user == guestUID(guest), nil
	}
	program, err := os.Stat(r.procFile(pid, "exe"))
	return err != nil || program.Mode()&fs.ModeSetuid == 0, nil // in doubt, the process is an instance
}
