//go:build linux

package lan

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/raftlog/datagram"
	"bumpless/migrate/listener"
)

// ListenPackets returns a UDP socket for each address ("ip:port", with a zone if link-local). Like Listen, it serves
// an address from when the host has it, retries an address that cannot be used, and returns an error only if an address
// cannot be parsed. The sockets do not support deadlines.
func ListenPackets(addresses []string, log *slog.Logger) (list []net.PacketConn, err error) {
	var sockets []*packetSocket
	for _, a := range addresses {
		at, err := netip.ParseAddrPort(a)
		if err != nil {
			return nil, fmt.Errorf("listen at %q: %w", a, err)
		}
		sockets = append(sockets, &packetSocket{at: at, log: log.With("address", a), stop: make(chan struct{})})
	}
	for _, s := range sockets {
		s.open()
		list = append(list, s)
	}
	go keepBound(sockets)
	return list, nil
}

// keepBound binds each socket to the interface that has its address, until all sockets are closed. A flood from one
// network then cannot fill the receive buffer of another network's socket.
func keepBound(sockets []*packetSocket) {
	for open := true; open; time.Sleep(time.Until(clock.NextTick(retryInterval))) {
		all, _ := hostAddresses.Get() // after an error, the sockets stay as they are until the next round
		open = false
		for _, s := range sockets {
			open = s.bind(all) || open
		}
	}
}

// bind binds the socket to the interface that has its address. It returns false if the socket is closed.
func (s *packetSocket) bind(all listener.Interfaces) (open bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if socket, ok := s.bound.(syscall.Conn); ok && !s.closed {
		if err := all.Bind(socket, s.at.Addr()); err != nil && err.Error() != s.lastErr {
			s.lastErr = err.Error()
			s.log.Warn(unbound, "error", err)
		}
	}
	return !s.closed
}

// packetSocket is a UDP socket that is reopened whenever that is necessary.
type packetSocket struct {
	at   netip.AddrPort
	log  *slog.Logger
	stop chan struct{}

	mu      sync.Mutex
	bound   net.PacketConn // nil while the socket cannot be opened
	index   int            // index of the zone's interface when the socket was opened
	lastErr string         // the last failure that was logged
	closed  bool
}

// open opens the socket if it is not open, or if it is bound to an interface that has been recreated. It returns nil
// if there is no socket.
func (s *packetSocket) open() net.PacketConn {
	index := zoneIndex(s.at)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.bound != nil && s.index == index {
		return s.bound
	}
	if s.bound != nil {
		s.bound.Close()
	}
	config := net.ListenConfig{Control: func(network, _ string, raw syscall.RawConn) error {
		return control(raw, func(fd int) error { return setFreeBind(fd, network) })
	}}
	socket, err := config.ListenPacket(context.Background(), "udp", byNumber(s.at, index))
	if err != nil && err.Error() != s.lastErr {
		s.lastErr = err.Error()
		s.log.Warn("cannot receive datagrams on this address; retrying every "+retryInterval.String(), "error", err)
	}
	if err == nil {
		socket = datagram.NewSocket(socket.(*net.UDPConn))
	}
	s.bound, s.index = socket, index
	return socket
}

func (s *packetSocket) current() net.PacketConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bound
}

// ReadFrom waits for a packet, until the socket is closed.
func (s *packetSocket) ReadFrom(b []byte) (int, net.Addr, error) {
	for socket := s.current(); ; socket = s.open() {
		if socket == nil {
			select {
			case <-s.stop:
				return 0, nil, net.ErrClosed
			case <-time.After(retryInterval):
				continue
			}
		}
		if s.at.Addr().Zone() != "" { // a socket whose interface was recreated stays silent
			_ = socket.SetReadDeadline(time.Now().Add(retryInterval)) // fails only if ReadFrom fails too
		}
		if n, from, err := socket.ReadFrom(b); !errors.Is(err, os.ErrDeadlineExceeded) {
			if udp, ok := from.(*net.UDPAddr); ok {
				udp.Zone = "" // the socket is bound to the interface, and package net may have cached an old index
			}
			return n, from, err
		}
	}
}

func (s *packetSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	if socket := s.current(); socket != nil {
		return socket.WriteTo(b, to)
	}
	return 0, net.ErrClosed
}

func (s *packetSocket) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	close(s.stop)
	if s.bound == nil {
		return nil
	}
	return s.bound.Close()
}

func (s *packetSocket) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(s.at) }
func (s *packetSocket) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (s *packetSocket) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (s *packetSocket) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }
