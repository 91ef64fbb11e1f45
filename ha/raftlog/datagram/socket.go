package datagram

import (
	"encoding/binary"
	"net"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Socket is a UDP socket for heartbeats and leases.
//
// It drops a packet if its send buffer is full. The buffer fills while the kernel cannot resolve the peer's MAC
// address, and waiting for it would hold up the other paths.
//
// Its system calls never block, so they bypass Go's scheduler. An ordinary system call of an idle process wakes the
// runtime's monitor thread, which then polls every 20 µs and costs more CPU time than the packet.
type Socket struct {
	*net.UDPConn
	raw  syscall.RawConn
	ipv4 bool // otherwise ReadFrom and WriteTo are the ordinary methods, which handle zones
}

// NewSocket returns a Socket that uses conn.
func NewSocket(conn *net.UDPConn) *Socket {
	raw, _ := conn.SyscallConn() // fails only for a nil connection
	local, _ := conn.LocalAddr().(*net.UDPAddr)
	return &Socket{conn, raw, local != nil && len(local.IP) == net.IPv4len}
}

// Read waits for a packet of the connected peer.
func (s *Socket) Read(b []byte) (int, error) { return s.receive(b, new(unix.RawSockaddrInet4)) }

// ReadFrom waits for a packet, and returns its sender.
func (s *Socket) ReadFrom(b []byte) (int, net.Addr, error) {
	if !s.ipv4 {
		return s.UDPConn.ReadFrom(b)
	}
	var from unix.RawSockaddrInet4
	n, err := s.receive(b, &from)
	if err != nil {
		return 0, nil, err
	}
	return n, &net.UDPAddr{IP: from.Addr[:], Port: int(networkOrder(from.Port))}, nil
}

// Write sends a packet to the connected peer.
func (s *Socket) Write(b []byte) (int, error) { return s.send(b, nil, 0) }

// WriteTo sends a packet to the given address.
func (s *Socket) WriteTo(b []byte, to net.Addr) (int, error) {
	udp, ok := to.(*net.UDPAddr)
	if !s.ipv4 || !ok || udp.IP.To4() == nil {
		return s.UDPConn.WriteTo(b, to)
	}
	port := networkOrder(uint16(udp.Port))
	address := unix.RawSockaddrInet4{Family: unix.AF_INET, Port: port, Addr: [4]byte(udp.IP.To4())}
	return s.send(b, &address, unix.SizeofSockaddrInet4)
}

// networkOrder converts between the machine's byte order and the network's byte order.
func networkOrder(v uint16) uint16 {
	return binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, v))
}

// receive waits for a packet. The kernel truncates a longer address to the size of from.
func (s *Socket) receive(b []byte, from *unix.RawSockaddrInet4) (int, error) {
	var n uintptr
	var errno unix.Errno
	err := s.raw.Read(func(fd uintptr) bool {
		size := uint32(unix.SizeofSockaddrInet4)
		n, _, errno = unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))),
			uintptr(len(b)), unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(from)), uintptr(unsafe.Pointer(&size)))
		return errno != unix.EAGAIN
	})
	return outcome(n, errno, err)
}

func (s *Socket) send(b []byte, to *unix.RawSockaddrInet4, size uintptr) (int, error) {
	var n uintptr
	var errno unix.Errno
	err := s.raw.Write(func(fd uintptr) bool {
		n, _, errno = unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))),
			uintptr(len(b)), unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(to)), size)
		return true
	})
	return outcome(n, errno, err)
}

func outcome(n uintptr, errno unix.Errno, err error) (int, error) {
	switch {
	case err != nil:
		return 0, err
	case errno != 0:
		return 0, errno
	}
	return int(n), nil
}
