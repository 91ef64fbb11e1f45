//go:build linux

package ether

import (
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// OpenSender returns a raw socket on the interface, for a process that may not open its own. Each write sends one frame
// from AppendFrame, and fails instead of waiting for buffer space. The socket has no protocol, so it receives nothing.
func OpenSender(name string) (*os.File, error) {
	ifc, err := net.InterfaceByName(name)
	if err != nil {
		return nil, fmt.Errorf("open interface %s: %w", name, err)
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open interface %s: raw socket (needs CAP_NET_RAW): %w", name, err)
	}
	if err = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &unix.Timeval{Usec: 1}); err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: ifc.Index})
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("open interface %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// SenderAddress returns the present MAC address of the interface to which a socket from OpenSender is bound.
func SenderAddress(f *os.File) (Addr, error) {
	bound, err := unix.Getsockname(int(f.Fd()))
	if link, ok := bound.(*unix.SockaddrLinklayer); ok && link.Halen == 6 {
		return Addr(link.Addr[:6]), nil
	}
	if err == nil {
		err = unix.ENODEV
	}
	return Addr{}, fmt.Errorf("read the address of the interface: %w", err)
}
