package child

import (
	"errors"
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxDataBytes limits a child's heap and stacks. With cgo, each thread's stack counts for 8 MiB.
const maxDataBytes = 256 << 20

// limits are the resource limits of a child (getrlimit(2)).
var limits = map[int]uint64{
	unix.RLIMIT_DATA:    maxDataBytes,
	unix.RLIMIT_NOFILE:  1024,
	unix.RLIMIT_FSIZE:   16 << 20,
	unix.RLIMIT_CORE:    0,
	unix.RLIMIT_MEMLOCK: 0,
	unix.RLIMIT_RTPRIO:  0,
	unix.RLIMIT_NICE:    0,
}

// maxThreads limits the threads and processes of a child that has its own user ID.
const maxThreads = 128

// confine applies the limits that a child cannot lift again.
func confine(startsProcesses bool) error {
	if unix.Getuid() >= firstUID { // the kernel counts per user
		limits[unix.RLIMIT_NPROC] = maxThreads
	}
	if !startsProcesses { // files in /tmp or /dev/shm would occupy the host's memory after the child has ended
		limits[unix.RLIMIT_FSIZE] = 0
	}
	for resource, limit := range limits {
		err := unix.Setrlimit(resource, &unix.Rlimit{Cur: limit, Max: limit})
		if err != nil && !errors.Is(err, unix.EPERM) { // EPERM means that the inherited limit is lower
			return fmt.Errorf("set resource limit %d: %w", resource, err)
		}
	}
	runtime.LockOSThread() // the filter needs no_new_privs on its own thread, and then copies both to all threads
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}
	filter := systemCallFilter(startsProcesses)
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&program)))
	// A kernel without seccomp must not cost the site its fence devices. The child still has no privileges.
	if errno != 0 && errno != unix.ENOSYS && errno != unix.EINVAL {
		return fmt.Errorf("install the seccomp filter: %w", errno)
	}
	return nil
}

// deniedCalls are system calls that no child needs, and that kernel exploits often use.
var deniedCalls = []uint32{
	unix.SYS_PTRACE, unix.SYS_PROCESS_VM_READV, unix.SYS_PROCESS_VM_WRITEV, unix.SYS_UNSHARE, unix.SYS_SETNS,
	unix.SYS_MOUNT, unix.SYS_BPF, unix.SYS_PERF_EVENT_OPEN, unix.SYS_USERFAULTFD, unix.SYS_IO_URING_SETUP,
	unix.SYS_KEYCTL, unix.SYS_ADD_KEY, unix.SYS_REQUEST_KEY,
	unix.SYS_SHMGET, unix.SYS_MSGGET, unix.SYS_SEMGET, // their memory outlives the child
	unix.SYS_CLONE3, // a filter cannot read its flags; callers fall back to clone
}

// systemCallFilter returns a seccomp program that makes the denied calls fail with ENOSYS (seccomp(2)).
func systemCallFilter(startsProcesses bool) []unix.SockFilter {
	const (
		number, architecture, firstArgument = 0, 4, 16 // offsets in struct seccomp_data
		x32                                 = 1 << 30  // marks the calls of another ABI on amd64
	)
	var f []unix.SockFilter
	load := func(offset uint32) {
		f = append(f, unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset})
	}
	deny := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)}
	allow := unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}
	when := func(test uint16, k uint32, then unix.SockFilter) {
		f = append(f, unix.SockFilter{Code: unix.BPF_JMP | test, K: k, Jf: 1}, then)
	}
	unless := func(test uint16, k uint32, then unix.SockFilter) {
		f = append(f, unix.SockFilter{Code: unix.BPF_JMP | test, K: k, Jt: 1}, then)
	}
	if runtime.GOARCH == "amd64" { // its 32-bit calls have other numbers
		load(architecture)
		unless(unix.BPF_JEQ, unix.AUDIT_ARCH_X86_64, deny)
	}
	load(number)
	when(unix.BPF_JSET, x32, deny)
	for _, call := range deniedCalls {
		when(unix.BPF_JEQ, call, deny)
	}
	if !startsProcesses {
		when(unix.BPF_JEQ, unix.SYS_EXECVE, deny)
		when(unix.BPF_JEQ, unix.SYS_EXECVEAT, deny)
		if runtime.GOARCH == "amd64" {
			const fork, vfork = 57, 58 // other architectures have only clone
			when(unix.BPF_JEQ, fork, deny)
			when(unix.BPF_JEQ, vfork, deny)
		}
		// A child that outlived the daemon could keep its sockets, and take the next daemon's ports.
		f = append(f, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_PRCTL, Jf: 4})
		load(firstArgument)
		when(unix.BPF_JEQ, unix.PR_SET_PDEATHSIG, deny)
		f = append(f, allow)
	}
	unless(unix.BPF_JEQ, unix.SYS_CLONE, allow)
	load(firstArgument)
	when(unix.BPF_JSET, unix.CLONE_NEWUSER, deny)
	if !startsProcesses {
		unless(unix.BPF_JSET, unix.CLONE_THREAD, deny)
	}
	return append(f, allow)
}
