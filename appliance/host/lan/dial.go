package lan

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"
)

// segmentBytes is the TCP maximum segment size in both directions. It makes connections immune to switches that drop
// large frames, as when only the hosts use jumbo frames. It fits IPv6's minimum MTU of 1280 bytes (RFC 8200, 5).
const segmentBytes = 1200

// peerTimeout closes a connection whose peer has acknowledged nothing for this long.
const peerTimeout = 15 * time.Second

// Dial connects to an address ("ip:port") of another host.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	if at, err := netip.ParseAddrPort(address); err == nil {
		address = byNumber(at, zoneIndex(at))
	}
	d := net.Dialer{
		KeepAliveConfig: keepAlive,
		Control:         func(_, _ string, raw syscall.RawConn) error { return control(raw, tune) },
	}
	return d.DialContext(ctx, "tcp", address)
}

// keepAlive detects a dead peer on an idle connection.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: peerTimeout / 3, Interval: peerTimeout / 3, Count: 2}

func control(raw syscall.RawConn, do func(fd int) error) error {
	var failed error
	err := raw.Control(func(fd uintptr) { failed = do(int(fd)) })
	return errors.Join(err, failed)
}

// WithPort returns "ip:port" for each IP address.
func WithPort(addresses []string, port int) (list []string) {
	for _, a := range addresses {
		list = append(list, net.JoinHostPort(a, strconv.Itoa(port)))
	}
	return list
}

// byNumber formats the address with the interface index as its zone. Package net caches the index of a zone name for
// a minute, which is wrong after the interface is recreated.
func byNumber(at netip.AddrPort, index int) string {
	if index == 0 {
		return at.String()
	}
	return netip.AddrPortFrom(at.Addr().WithZone(strconv.Itoa(index)), at.Port()).String()
}
