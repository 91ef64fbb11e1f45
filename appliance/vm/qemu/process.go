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
	const state, session, threads, started = 0, 3, 17, 19
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(fields) <= started {
		return processStat{}, fmt.Errorf("the status of process %d has only %d fields", pid, len(fields))
	}
	s := processStat{process: process{pid: pid}}
	s.exited = (fields[state] == "Z" || fields[state] == "X") && (fields[threads] == "1" || fields[threads] == "0")
	if _, err := fmt.Sscan(fields[session]+" "+fields[started], &s.session, &s.started); err != nil {
		return processStat{}, fmt.Errorf("the status of process %d: %w", pid, err)
	}
	return s, nil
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
