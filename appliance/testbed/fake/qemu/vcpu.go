package main

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// nameVCPU locks the calling goroutine to a thread and names it like QEMU's first vCPU thread.
// The daemon finds vCPU threads by name to measure how long they wait for a CPU.
func nameVCPU() error {
	runtime.LockOSThread()
	name, err := unix.BytePtrFromString("CPU 0/TCG")
	if err != nil {
		return err
	}
	return unix.Prctl(unix.PR_SET_NAME, uintptr(unsafe.Pointer(name)), 0, 0, 0)
}
