//go:build linux

package lan

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"

	"bumpless/migrate/listener"
)

// InterfaceIndex returns the index of the network interface that has the IP address, or 0 if none has it.
func InterfaceIndex(address string) int {
	a, _ := netip.ParseAddr(address)    // no interface has an invalid address
	all, _ := listener.ReadInterfaces() // after an error, no address is known
	return all[a.WithZone("").Unmap()]
}

// Socket returns a socket for another process. It listens on a port of the address, and only through the interface that
// has the address. protocol is tcp or udp.
func Socket(protocol, address string, port int) (*os.File, error) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return nil, err
	}
	all, err := listener.ReadInterfaces()
	if err != nil {
		return nil, err
	}
	var socket interface {
		syscall.Conn
		File() (*os.File, error)
		Close() error
	}
	config, at := net.ListenConfig{Control: freeAddress}, net.JoinHostPort(address, strconv.Itoa(port))
	if protocol == "udp" {
		c, err := config.ListenPacket(context.Background(), protocol, at)
		if err != nil {
			return nil, err
		}
		socket = c.(*net.UDPConn)
	} else {
		l, err := config.Listen(context.Background(), protocol, at)
		if err != nil {
			return nil, err
		}
		socket = l.(*net.TCPListener)
	}
	defer socket.Close()
	if err := all.Bind(socket, ip); err != nil {
		return nil, fmt.Errorf("bind %s to its interface: %w", at, err)
	}
	return socket.File()
}

// freeAddress allows an address whose duplicate address detection is still running.
func freeAddress(network, _ string, raw syscall.RawConn) error {
	return control(raw, func(fd int) error { return setFreeBind(fd, network) })
}
