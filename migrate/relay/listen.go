package relay

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// receiveBuffer is the socket receive buffer for connections from the source hypervisor, in bytes. It is small because
// data that wait there when the guest stops add to the downtime.
const receiveBuffer = 512 << 10

// interceptors returns the listeners for redirected connections. They listen on loopback, or on all addresses on a
// router.
func (s *settings) interceptors(ctx context.Context) (list []net.Listener, err error) {
	hosts, control := []string{"127.0.0.1", "::1"}, setReceiveBuffer
	if s.Transparent {
		hosts, control = []string{"0.0.0.0", "::"}, transparent
	}
	l := net.ListenConfig{Control: control}
	for _, host := range hosts {
		one, err := l.Listen(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(s.Intercept)))
		if err != nil && len(list) > 0 {
			continue // a host without IPv6
		}
		if err != nil {
			return nil, fmt.Errorf("--intercept: %w", explainInUse(err))
		}
		list = append(list, one)
	}
	return list, nil
}

func setReceiveBuffer(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// The buffer size is only an optimization, so errors are ignored.
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer)
	})
}

// transparent lets a socket bind to a non-local address (ip(7), IP_TRANSPARENT).
func transparent(network, address string, c syscall.RawConn) error {
	var failed error
	err := c.Control(func(fd uintptr) {
		if network == "tcp6" {
			failed = unix.SetsockoptInt(int(fd), unix.SOL_IPV6, unix.IPV6_TRANSPARENT, 1)
			return
		}
		failed = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_TRANSPARENT, 1)
	})
	if err != nil {
		return err
	}
	if failed != nil {
		return fmt.Errorf("use other hosts' addresses (needs CAP_NET_ADMIN): %w", failed)
	}
	return setReceiveBuffer(network, address, c)
}

// originalTarget is the socket option SO_ORIGINAL_DST (linux/netfilter_ipv4.h). IPv6 uses the same number.
const originalTarget = 80

// originalDestination returns the address that a connection had before it was redirected.
func originalDestination(c *net.TCPConn) (netip.AddrPort, error) {
	local := c.LocalAddr().(*net.TCPAddr).AddrPort()
	local = netip.AddrPortFrom(local.Addr().Unmap(), local.Port())
	raw, err := c.SyscallConn()
	if err != nil {
		return local, err
	}
	to := local // with tproxy, the local address is the original destination
	err = raw.Control(func(fd uintptr) {
		if local.Addr().Is4() {
			// IPv6Mreq serves as a buffer for the 16 bytes of a sockaddr_in: family, port, address.
			if a, err := unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, originalTarget); err == nil {
				to = netip.AddrPortFrom(netip.AddrFrom4([4]byte(a.Multiaddr[4:8])),
					binary.BigEndian.Uint16(a.Multiaddr[2:]))
			}
			return
		}
		// IPv6MTUInfo serves as a buffer, because it starts with the 28 bytes of a sockaddr_in6.
		if a, err := unix.GetsockoptIPv6MTUInfo(int(fd), unix.SOL_IPV6, originalTarget); err == nil {
			port := binary.BigEndian.AppendUint16(nil, a.Addr.Port)
			to = netip.AddrPortFrom(netip.AddrFrom16(a.Addr.Addr), binary.NativeEndian.Uint16(port))
		}
	})
	return to, err
}
