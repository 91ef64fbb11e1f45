package link

import (
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// Unsent returns the number of bytes in the kernel's send buffer that the peer has not acknowledged (SIOCOUTQ).
func (c Conn) Unsent() int64 { return c.queuedBytes(unix.SIOCOUTQ) }

// NotSent returns the number of bytes that the kernel has not sent yet (SIOCOUTQNSD). A large value shows that the link
// is the bottleneck.
func (c Conn) NotSent() int64 { return c.queuedBytes(unix.SIOCOUTQNSD) }

// queuedBytes returns the byte count that the ioctl reports, or 0 if the connection is closed.
func (c Conn) queuedBytes(request uint) int64 {
	var n int
	raw, err := c.raw.SyscallConn()
	if err != nil {
		return 0
	}
	if err := raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), request) }); err != nil {
		return 0
	}
	return int64(n)
}

// RoundTrip returns the connection's recent minimum round-trip time (TCP_INFO), or 0 if it is not known.
func (c Conn) RoundTrip() time.Duration {
	raw, err := c.raw.SyscallConn()
	if err != nil {
		return 0
	}
	var us uint32
	if err := raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			us = info.Min_rtt
		}
	}); err != nil || us == math.MaxUint32 {
		return 0
	}
	return time.Duration(us) * time.Microsecond
}

func setNotSent(c *net.TCPConn, bytes int) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
	})
	return errors.Join(err, failed)
}

// setLowPriority gives the connection's packets the lowest priority, on this host and in the network.
//
// The packets are marked with the DSCP value Lower Effort. A switch that trusts DSCP puts them into its lowest queue.
// If it does not know RFC 8622, it treats them as best effort, because the first three bits equal CS0. A switch that
// uses VLAN priorities prefers GOOSE and SV frames, which have priority 4 (IEC 61850-8-1, annex C; 61850-9-2), to these
// packets, which have none. A switch without priority queues ignores the mark, so only a rate limit (Pace) reliably
// protects other traffic.
func setLowPriority(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	level, option := unix.IPPROTO_IP, unix.IP_TOS
	if a, ok := c.LocalAddr().(*net.TCPAddr); ok && a.IP.To4() == nil {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_TCLASS
	}
	var marked, lowered error
	err = raw.Control(func(fd uintptr) {
		marked = unix.SetsockoptInt(int(fd), level, option, lowerEffort)
		// Set the priority after the TOS, because setting the TOS overwrites it.
		lowered = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PRIORITY, bulkPriority)
	})
	return errors.Join(err, marked, lowered)
}

// EndAfter makes the connection fail if the peer does not respond for the given time. This covers both unacknowledged
// data and an idle connection.
func (c Conn) EndAfter(silence time.Duration) error {
	raw, err := c.raw.SyscallConn()
	if err != nil {
		return err
	}
	second := max(time.Second, silence/2)
	alive := c.raw.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: second, Interval: second, Count: 2})
	var bounded error
	err = raw.Control(func(fd uintptr) {
		bounded = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence.Milliseconds()))
	})
	return errors.Join(err, alive, bounded)
}

// Pace limits the connection's send rate, in bytes of TCP payload per second. TCP paces the packets itself (tcp(7) and
// socket(7), SO_MAX_PACING_RATE), so the interface needs no fq qdisc, and no queue builds up in the network.
func (c Conn) Pace(bytesPerS float64) error {
	raw, err := c.raw.SyscallConn()
	if err == nil {
		var refused error
		err = raw.Control(func(fd uintptr) {
			refused = unix.SetsockoptUint64(int(fd), unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE,
				uint64(max(1, bytesPerS)))
		})
		err = errors.Join(err, refused)
	}
	if err != nil {
		return fmt.Errorf("pace a connection: %w", err)
	}
	return nil
}

// Transmitted returns the payload bytes and the segments that TCP has sent, including retransmissions. ok is false if
// the counters cannot be read, for example because the connection is closed.
func (c Conn) Transmitted() (bytes, segments int64, ok bool) {
	raw, err := c.raw.SyscallConn()
	if err != nil {
		return 0, 0, false
	}
	err = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			bytes, segments, ok = int64(info.Bytes_sent), int64(info.Segs_out), true
		}
	})
	return bytes, segments, ok && err == nil
}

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
