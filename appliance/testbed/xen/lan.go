package xen

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

const (
	// longestQueue is how long a frame can wait for a shaped link. Later frames are dropped, as by a switch.
	longestQueue = 50 * time.Millisecond
	// largestFrame is the most that QEMU's socket backend sends as one frame.
	largestFrame = 68 << 10
)

// LAN is a network link between two emulated hosts. Its frames pass through this process.
type LAN struct {
	Bytes atomic.Int64 // total size of all frames that were delivered so far
	// BitsPerS is the rate of each direction. 0 means no limit.
	BitsPerS atomic.Int64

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

// frame is a frame in the format of QEMU's socket backend, which begins with its length in four bytes.
type frame struct {
	data []byte
	due  time.Time // when its last bit has crossed the link
}

// carry forwards frames in one direction until either host disconnects.
func (n *LAN) carry(to, from net.Conn) {
	queue := make(chan frame, 1024)
	defer close(queue)
	go n.deliver(to, queue)
	var idleAt time.Time
	for in := bufio.NewReaderSize(from, largestFrame); ; {
		length, err := in.Peek(4)
		if err != nil || binary.BigEndian.Uint32(length) > largestFrame {
			return
		}
		f := frame{data: make([]byte, 4+binary.BigEndian.Uint32(length))}
		if _, err := io.ReadFull(in, f.data); err != nil {
			return
		}
		if rate := n.BitsPerS.Load(); rate > 0 {
			wait := max(0, time.Until(idleAt))
			if wait > longestQueue {
				continue
			}
			f.due = time.Now().Add(wait + time.Duration(8*len(f.data))*time.Second/time.Duration(rate))
			idleAt = f.due
		}
		queue <- f
	}
}

// deliver writes each frame of the queue when it is due.
func (n *LAN) deliver(to net.Conn, queue <-chan frame) {
	defer to.Close()
	for f := range queue {
		time.Sleep(time.Until(f.due))
		written, _ := to.Write(f.data) // if the host is gone, carry ends in the other direction and closes the queue
		n.Bytes.Add(int64(written))
	}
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
