package xen

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
)

// LAN is a network link between two emulated hosts. Its frames pass through this process.
type LAN struct {
	Bytes atomic.Int64 // total size of all frames so far

	listener net.Listener
	ends     int
}

// NewLAN creates a LAN for two hosts.
func NewLAN() (*LAN, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n := &LAN{listener: l}
	go n.connect()
	return n, nil
}

func (n *LAN) connect() {
	defer n.listener.Close()
	one, err := n.listener.Accept()
	if err != nil {
		return
	}
	other, err := n.listener.Accept()
	if err != nil {
		one.Close()
		return
	}
	go n.carry(one, other)
	n.carry(other, one)
}

// carry forwards frames in one direction until either host disconnects.
func (n *LAN) carry(to, from net.Conn) {
	defer to.Close()
	_, _ = io.Copy(to, io.TeeReader(from, n))
}

// Write adds the length of b to Bytes and discards the data.
func (n *LAN) Write(b []byte) (int, error) {
	n.Bytes.Add(int64(len(b)))
	return len(b), nil
}

// Plug returns the QEMU arguments that connect a host to the LAN as eth1.
func (n *LAN) Plug() []string {
	n.ends++
	return []string{"-netdev", "socket,id=lan,connect=" + n.listener.Addr().String(),
		"-device", fmt.Sprintf("virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:09:%02x", n.ends)}
}

// Close stops the LAN from accepting hosts.
func (n *LAN) Close() { n.listener.Close() }

// Join brings up the host's eth1 with an address such as 10.1.0.1/24.
func (h *Host) Join(ctx context.Context, address string) error {
	_, err := h.Run(ctx, "ip address add "+address+" dev eth1 && ip link set eth1 up")
	return err
}
