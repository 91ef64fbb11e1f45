package main

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// nameVCPU gives the calling goroutine a thread of its own, named as QEMU names that of
// the first virtual CPU: the daemon measures how long such threads wait.
func nameVCPU() error {
	runtime.LockOSThread()
	name, err := unix.BytePtrFromString("CPU 0/TCG")
	if err != nil {
		return err
	}
	return unix.Prctl(unix.PR_SET_NAME, uintptr(unsafe.Pointer(name)), 0, 0, 0)
}
