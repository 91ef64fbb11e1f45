//go:build linux

package listener

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Interfaces maps each IP address of this machine, without a zone, to the index of its interface.
type Interfaces map[netip.Addr]int

// ReadInterfaces returns the machine's addresses. It sends one netlink request; see rtnetlink(7).
func ReadInterfaces() (Interfaces, error) {
	b, err := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_UNSPEC)
	if err != nil {
		return nil, os.NewSyscallError("list the IP addresses", err)
	}
	messages, err := syscall.ParseNetlinkMessage(b)
	all := Interfaces{}
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWADDR || len(m.Data) < syscall.SizeofIfAddrmsg {
			continue
		}
		attributes, failed := syscall.ParseNetlinkRouteAttr(&m)
		err = errors.Join(err, failed)
		var local netip.Addr
		for _, a := range attributes { // on a point-to-point link, IFA_ADDRESS is the other end
			if a.Attr.Type == syscall.IFA_LOCAL || a.Attr.Type == syscall.IFA_ADDRESS && !local.IsValid() {
				local, _ = netip.AddrFromSlice(a.Value) // the kernel sends 4 or 16 bytes
			}
		}
		all[local] = int(binary.NativeEndian.Uint32(m.Data[4:]))
	}
	return all, err
}

// loopbackIndex is the index of the loopback interface in every network namespace.
const loopbackIndex = 1

// Bind makes a socket that listens on address receive only through the interface that has the address. Linux otherwise
// accepts a packet for any of its addresses on any interface, so a guest on the station bus could reach a LAN's port.
//
// Bind does nothing if the machine lacks the address, if a zone has bound the socket already, or if the address is on
// the loopback interface, where it is meant to be routed. Moving a socket to another interface needs CAP_NET_RAW.
func (all Interfaces) Bind(socket syscall.Conn, address netip.Addr) error {
	index := all[address.Unmap()]
	if index <= loopbackIndex {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		if now, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX); err != nil || now != index {
			failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, index)
		}
	})
	return errors.Join(err, os.NewSyscallError("setsockopt SO_BINDTOIFINDEX", failed))
}
