package lan

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// tune sets the segment size and the peer timeout on a socket before it connects or listens. Accepted connections
// inherit both.
func tune(fd int) error {
	return errors.Join(
		os.NewSyscallError("setsockopt TCP_MAXSEG",
			unix.SetsockoptInt(fd, unix.SOL_TCP, unix.TCP_MAXSEG, segmentBytes)),
		os.NewSyscallError("setsockopt TCP_USER_TIMEOUT",
			unix.SetsockoptInt(fd, unix.SOL_TCP, unix.TCP_USER_TIMEOUT, int(peerTimeout.Milliseconds()))))
}
