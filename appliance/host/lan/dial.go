package lan

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// segmentBytes bounds what a frame carries, in both directions: a switch or a port that
// drops large frames (jumbo frames at the hosts, none in the LAN) then has no effect.
// It fits into the smallest link that IPv6 allows (RFC 8200, 5: 1280 bytes).
const segmentBytes = 1200

// Dial connects to an address ("ip:port") of another host.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	if at, err := netip.ParseAddrPort(address); err == nil {
		address = byNumber(at, zoneIndex(at))
	}
	d := net.Dialer{KeepAliveConfig: keepAlive, Control: func(_, _ string, raw syscall.RawConn) error { return control(raw, tune) }}
	return d.DialContext(ctx, "tcp", address)
}

// keepAlive notices a peer that vanished while nothing is sent.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: peerTimeout / 3, Interval: peerTimeout / 3, Count: 2}

// tune a socket before it connects or listens; accepted ones inherit it.
func tune(fd int) error {
	return errors.Join(
		os.NewSyscallError("setsockopt TCP_MAXSEG", unix.SetsockoptInt(fd, unix.SOL_TCP, unix.TCP_MAXSEG, segmentBytes)),
		os.NewSyscallError("setsockopt TCP_USER_TIMEOUT", unix.SetsockoptInt(fd, unix.SOL_TCP, unix.TCP_USER_TIMEOUT, int(peerTimeout.Milliseconds()))))
}

func control(raw syscall.RawConn, do func(fd int) error) error {
	var failed error
	err := raw.Control(func(fd uintptr) { failed = do(int(fd)) })
	return errors.Join(err, failed)
}

// WithPort gives each IP address that port: "ip:port".
func WithPort(addresses []string, port int) (list []string) {
	for _, a := range addresses {
		list = append(list, net.JoinHostPort(a, strconv.Itoa(port)))
	}
	return list
}
