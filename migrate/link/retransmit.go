package link

import (
	"math"

	"golang.org/x/sys/unix"
)

// Unanswered returns the number of consecutive TCP retransmission timeouts, which is 0 while the peer acknowledges
// data. The first timeout occurs after at least 200 ms, and the second 400 ms later. For a closed connection it
// returns math.MaxInt.
func (c Conn) Unanswered() int {
	n := math.MaxInt
	raw, err := c.raw.SyscallConn()
	if err != nil {
		return n
	}
	err = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = int(info.Retransmits)
		}
	})
	if err != nil {
		return math.MaxInt
	}
	return n
}
