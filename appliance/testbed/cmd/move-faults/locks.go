package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// QEMU locks one byte of an image for each permission that it uses, and one for each that it denies to others
// (block/file-posix.c, RAW_LOCK_PERM_BASE and RAW_LOCK_SHARED_BASE; BLK_PERM_WRITE is bit 1).
const (
	lockWrites  = 100 + 1 // this process writes to the image
	lockNoWrite = 200 + 1 // no other process may write to the image
)

// lockers returns the sorted PIDs of all processes that hold a lock on the file. It reads fdinfo (proc_pid_fdinfo(5)),
// because /proc/locks shows no PID for open file description locks.
func lockers(path string) ([]int, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("find the holders of the disk lock: %w", err)
	}
	inode := info.Sys().(*syscall.Stat_t).Ino
	files, err := filepath.Glob("/proc/[0-9]*/fdinfo/[0-9]*")
	if err != nil {
		return nil, fmt.Errorf("find the holders of the disk lock: %w", err)
	}
	var pids []int
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) {
				continue // the process has just exited or closed the file
			}
			return nil, fmt.Errorf("find the holders of the disk lock: %w", err)
		}
		pid, err := strconv.Atoi(strings.Split(f, "/")[2])
		if err == nil && locks(string(text), inode) && !slices.Contains(pids, pid) {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids, nil
}

// locks reports whether a descriptor's fdinfo shows a lock on the inode. A lock line has this form:
//
//	lock:	1: OFDLCK  ADVISORY  READ -1 08:01:1234 201 201
func locks(fdinfo string, inode uint64) bool {
	for line := range strings.Lines(fdinfo) {
		rest, found := strings.CutPrefix(line, "lock:")
		f := strings.Fields(rest)
		if !found || len(f) < 8 {
			continue
		}
		at := f[5] // MAJOR:MINOR:INODE
		if at[strings.LastIndexByte(at, ':')+1:] == strconv.FormatUint(inode, 10) {
			return true
		}
	}
	return false
}

// takeLock locks the image for exclusive writing, as QEMU would. Closing the returned file releases the lock.
func takeLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("take the disk's lock: %w", err)
	}
	for _, at := range []int64{lockWrites, lockNoWrite} {
		lock := unix.Flock_t{Type: unix.F_RDLCK, Whence: 0, Start: at, Len: 1}
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock); err != nil {
			f.Close()
			return nil, fmt.Errorf("take the disk's lock: %w", err)
		}
	}
	return f, nil
}
