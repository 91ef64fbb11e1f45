package qemu

import (
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// pipeBuffer is the size of the socket buffer between QEMU and the migrator, in bytes. A larger buffer raises
// the throughput, but also the downtime, because the data in it must still be read after the guest has been stopped.
const pipeBuffer = 208 << 10

func newSocketPair() (ours, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	for _, fd := range fds {
		// The kernel may grant a smaller buffer, which only reduces throughput.
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, pipeBuffer)
	}
	return os.NewFile(uintptr(fds[0]), "migration"), os.NewFile(uintptr(fds[1]), "migration-qemu"), nil
}

// inPipe returns the number of bytes that QEMU has written to the socket pair and this process has not read yet.
// untaken returns the same for the other direction, including kernel overhead (unix(7)). Both return 0 on error.
func inPipe(pipe *net.UnixConn) int64  { return queued(pipe, unix.TIOCINQ) }
func untaken(pipe *net.UnixConn) int64 { return queued(pipe, unix.TIOCOUTQ) }

func queued(pipe *net.UnixConn, request uint) int64 {
	if pipe == nil {
		return 0
	}
	raw, err := pipe.SyscallConn()
	if err != nil {
		return 0
	}
	n := 0
	if err := raw.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), request) }); err != nil {
		return 0
	}
	return int64(n)
}

// socketPair returns this process's end of a new socket pair and the other end as a file to pass to QEMU.
func socketPair() (*net.UnixConn, *os.File, error) {
	ours, theirs, err := newSocketPair()
	if err != nil {
		return nil, nil, fmt.Errorf("create a socket pair for QEMU: %w", err)
	}
	defer ours.Close()
	c, err := net.FileConn(ours)
	if err != nil {
		theirs.Close()
		return nil, nil, fmt.Errorf("create a socket pair for QEMU: %w", err)
	}
	return c.(*net.UnixConn), theirs, nil
}
