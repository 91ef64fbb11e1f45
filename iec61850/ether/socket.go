//go:build linux

package ether

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Conn is a raw socket on one interface.
type Conn struct {
	// file registers the socket with the runtime's poller. That wakes Receive on its deadline and on Close, and
	// prevents the use of a descriptor that has been closed and reused.
	file    *os.File
	raw     syscall.RawConn
	name    string
	address Addr
	closed  atomic.Bool

	// The fields below belong to Receive, which only one goroutine calls at a time.
	deadline time.Time
	buffer   []byte
	control  []byte
	attempt  func(fd uintptr) bool // created once, to avoid an allocation per frame
	n, oobn  int                   // lengths of the last frame and of its control data
	leaving  bool
	err      error
}

// maxEtherTypes is the most EtherTypes in one filter. BPF jump offsets have only 8 bits.
const maxEtherTypes = 64

// receiveBuffer is the socket buffer size in bytes. It holds 2 s of 20 streams at 4800 frames/s, in case the reader
// stalls.
const receiveBuffer = 32 << 20

// Open opens a raw socket on the interface that receives frames of the given EtherTypes, for all multicast addresses.
// Without EtherTypes the Conn can only send.
//
// The socket is bound to all protocols and uses a kernel filter. A socket that is bound to 0x88b8 would receive tagged
// frames without their VLAN tag.
func Open(name string, etherTypes ...uint16) (*Conn, error) {
	if len(etherTypes) > maxEtherTypes {
		return nil, fmt.Errorf("open interface %s: %d EtherTypes, at most %d", name, len(etherTypes), maxEtherTypes)
	}
	return openWith(name, program(etherTypes), true)
}

// Direction is the direction in which frames pass through a bridge port.
type Direction bool

// In selects frames that enter the bridge, and Out selects frames that leave it.
const (
	In  Direction = false
	Out Direction = true
)

// OpenPort captures the frames from the source addresses on a bridge port, in one direction. It does not enable
// all-multicast mode. A bridge port receives every frame anyway, and the kernel would log each mode change.
func OpenPort(name string, src []Addr, to Direction) (*Conn, error) {
	return openWith(name, portProgram(src, to), false)
}

// OpenStreams captures the frames to the given destination addresses on a bridge port, in both directions. With no
// addresses, or more than 512, it captures all frames of the EtherTypes instead. Like OpenPort, it does not change the
// interface's mode.
func OpenStreams(name string, to []Addr, etherTypes ...uint16) (*Conn, error) {
	return openWith(name, streamsProgram(to, etherTypes), false)
}

// SetStreams replaces the filter of a Conn from OpenStreams. Frames that both filters accept are not lost.
func (c *Conn) SetStreams(to []Addr, etherTypes ...uint16) error {
	return c.setFilter(streamsProgram(to, etherTypes))
}

// SetStations replaces the filter of a Conn from OpenStations. Frames that both filters accept are not lost.
func (c *Conn) SetStations(src []Addr) error {
	return c.setFilter(stationsProgram(src))
}

// SetBuffer sets the size of the socket's receive buffer in bytes. The kernel doubles it, and drops the frames that
// arrive while the buffer is full. Size 0 is the kernel's minimum, which holds about three small frames.
func (c *Conn) SetBuffer(size int) error {
	var set error
	control := c.raw.Control(func(fd uintptr) { set = setBuffer(int(fd), size) })
	if err := errors.Join(control, set); err != nil {
		return fmt.Errorf("set the buffer of interface %s: %w", c.name, err)
	}
	return nil
}

func setBuffer(fd, size int) error {
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size) == nil {
		return nil
	}
	// SO_RCVBUFFORCE needs root in the initial user namespace. Fall back to the largest allowed size.
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size)
}

func streamsProgram(to []Addr, etherTypes []uint16) []unix.SockFilter {
	if len(to) == 0 || len(to) > maxAddresses {
		return typeProgram(etherTypes)
	}
	return addressProgram(to)
}

func (c *Conn) setFilter(filter []unix.SockFilter) error {
	var attach error
	control := c.raw.Control(func(fd uintptr) { attach = attachFilter(int(fd), filter) })
	if err := errors.Join(control, attach); err != nil {
		return fmt.Errorf("filter interface %s: %w", c.name, err)
	}
	return nil
}

func attachFilter(fd int, filter []unix.SockFilter) error {
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &prog)
}

// maxAddresses is the most addresses in one filter, so that it stays below the kernel's limit of 4096 instructions.
const maxAddresses = 512

func openWith(name string, filter []unix.SockFilter, multicast bool) (*Conn, error) {
	return openSocket(name, filter, multicast, unix.SOCK_NONBLOCK)
}

// openSocket opens a socket with additional SOCK_* flags. Go's poller watches it only if they include SOCK_NONBLOCK.
func openSocket(name string, filter []unix.SockFilter, multicast bool, flags int) (*Conn, error) {
	ifc, err := net.InterfaceByName(name)
	if err != nil {
		return nil, fmt.Errorf("open interface %s: %w", name, err)
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|flags, 0)
	if err != nil {
		return nil, fmt.Errorf("open interface %s: raw socket (needs CAP_NET_RAW): %w", name, err)
	}
	if err := configure(fd, ifc.Index, filter, multicast); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("open interface %s: %w", name, err)
	}
	c := &Conn{
		file:    os.NewFile(uintptr(fd), name),
		name:    name,
		buffer:  make([]byte, MaxFrame+64),
		control: make([]byte, 256),
	}
	copy(c.address[:], ifc.HardwareAddr)
	c.attempt = c.receiveNow
	if c.raw, err = c.file.SyscallConn(); err != nil {
		c.file.Close()
		return nil, fmt.Errorf("open interface %s: %w", name, err)
	}
	return c, nil
}

func configure(fd, index int, filter []unix.SockFilter, multicast bool) error {
	// Attach the filter before binding, so that no unfiltered frame is queued.
	if err := attachFilter(fd, filter); err != nil {
		return fmt.Errorf("attach the filter: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_AUXDATA, 1); err != nil {
		return fmt.Errorf("PACKET_AUXDATA: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1); err != nil {
		return fmt.Errorf("SO_TIMESTAMPNS: %w", err)
	}
	if err := setBuffer(fd, receiveBuffer); err != nil {
		return fmt.Errorf("SO_RCVBUF: %w", err)
	}
	if multicast {
		all := unix.PacketMreq{Ifindex: int32(index), Type: unix.PACKET_MR_ALLMULTI}
		if err := unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &all); err != nil {
			return fmt.Errorf("receive multicast: %w", err)
		}
	}
	return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: htons(unix.ETH_P_ALL), Ifindex: index})
}

// Opcodes and constants for the classic BPF filters.
const (
	loadByte  = unix.BPF_LD | unix.BPF_B | unix.BPF_ABS
	loadHalf  = unix.BPF_LD | unix.BPF_H | unix.BPF_ABS
	loadWord  = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	equal     = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	ret       = unix.BPF_RET | unix.BPF_K
	skfType   = 0xfffff000 + 4 // SKF_AD_OFF + SKF_AD_PKTTYPE
	acceptAll = 0x40000        // return value that accepts the entire frame
)

// program returns a filter that accepts incoming frames of the EtherTypes. The kernel removes the VLAN tag before the
// filter runs.
func program(etherTypes []uint16) []unix.SockFilter {
	n := len(etherTypes)
	p := []unix.SockFilter{
		{Code: loadByte, K: skfType},
		{Code: equal, K: unix.PACKET_OUTGOING, Jt: uint8(n + 1)}, // jump to reject
		{Code: loadHalf, K: 12},
	}
	for i, t := range etherTypes {
		p = append(p, unix.SockFilter{Code: equal, K: uint32(t), Jt: uint8(n - i)}) // jump to accept
	}
	return append(p, unix.SockFilter{Code: ret, K: 0}, unix.SockFilter{Code: ret, K: acceptAll})
}

// portProgram returns a filter that accepts frames from src in one direction.
func portProgram(src []Addr, to Direction) []unix.SockFilter {
	direction := unix.SockFilter{Code: equal, K: unix.PACKET_OUTGOING, Jf: 1} // skip the rejection
	if to == Out {
		direction.Jt, direction.Jf = 1, 0
	}
	return append([]unix.SockFilter{{Code: loadByte, K: skfType}, direction, {Code: ret, K: 0}}, stationsProgram(src)...)
}

// addressProgram returns a filter that accepts frames to any of the addresses.
func addressProgram(to []Addr) []unix.SockFilter {
	var p []unix.SockFilter
	for _, a := range to {
		p = append(p,
			unix.SockFilter{Code: loadWord, K: 0},
			unix.SockFilter{Code: equal, K: binary.BigEndian.Uint32(a[:]), Jf: 3},
			unix.SockFilter{Code: loadHalf, K: 4},
			unix.SockFilter{Code: equal, K: uint32(binary.BigEndian.Uint16(a[4:])), Jf: 1},
			unix.SockFilter{Code: ret, K: acceptAll})
	}
	return append(p, unix.SockFilter{Code: ret, K: 0})
}

// typeProgram returns a filter that accepts frames of the EtherTypes in both directions. It also accepts the 802.1Q
// type, because an outgoing frame may still contain its VLAN tag.
func typeProgram(etherTypes []uint16) []unix.SockFilter {
	p := []unix.SockFilter{{Code: loadHalf, K: 12}}
	for _, t := range append([]uint16{tpid8021Q}, etherTypes...) {
		p = append(p, unix.SockFilter{Code: equal, K: uint32(t), Jf: 1}, unix.SockFilter{Code: ret, K: acceptAll})
	}
	return append(p, unix.SockFilter{Code: ret, K: 0})
}

func htons(n uint16) uint16 { return n<<8 | n>>8 }

// Address returns the interface's MAC address.
func (c *Conn) Address() Addr { return c.address }

// Send sends one frame. A zero Src becomes the interface's address.
func (c *Conn) Send(f Frame) error {
	if f.Src == (Addr{}) {
		f.Src = c.address
	}
	b, err := AppendFrame(make([]byte, 0, 18+len(f.Payload)), f)
	if err != nil {
		return err
	}
	err = c.write(b)
	if errors.Is(err, unix.ENETDOWN) {
		// The kernel reports once that the interface was down, even if it is up again. Retry, so that this frame is not
		// lost.
		err = c.write(b)
	}
	if err != nil {
		return c.failed("send", err)
	}
	return nil
}

func (c *Conn) write(b []byte) error {
	var sent error
	err := c.raw.Write(func(fd uintptr) bool {
		_, sent = unix.Write(int(fd), b)
		return !errors.Is(sent, unix.EAGAIN)
	})
	if err != nil {
		return err
	}
	return sent
}

func (c *Conn) failed(what string, err error) error {
	if c.closed.Load() {
		return net.ErrClosed
	}
	return fmt.Errorf("%s on %s: %w", what, c.name, err)
}

// Receive waits for the next frame, whose Payload is valid until the next call. It returns net.ErrClosed after Close.
// It returns os.ErrDeadlineExceeded after a non-zero deadline, even if a frame is queued. Only one goroutine may call
// Receive at a time.
func (c *Conn) Receive(deadline time.Time) (Frame, error) {
	if deadline != c.deadline {
		if err := c.file.SetReadDeadline(deadline); err != nil {
			return Frame{}, c.failed("receive", err)
		}
		c.deadline = deadline
	}
	for {
		err := c.raw.Read(c.attempt)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return Frame{}, os.ErrDeadlineExceeded
		case err != nil:
			return Frame{}, c.failed("receive", err)
		case errors.Is(c.err, unix.ENETDOWN):
			continue // reported only once; the interface may come back up
		case c.err != nil:
			return Frame{}, c.failed("receive", c.err)
		}
		if f, ok := c.decode(); ok {
			return f, nil
		}
	}
}

// decode returns the frame that receiveNow has read. It returns false for an oversized frame.
func (c *Conn) decode() (Frame, bool) {
	f, err := DecodeFrame(c.buffer[:c.n])
	if err != nil {
		return Frame{}, false
	}
	readControl(c.control[:c.oobn], &f)
	f.Leaving = c.leaving
	return f, true
}

// receiveNow tries one non-blocking read. It reports whether it got a frame or an error, as opposed to EAGAIN.
func (c *Conn) receiveNow(fd uintptr) bool {
	var from unix.RawSockaddrLinklayer
	data := unix.Iovec{Base: &c.buffer[0]}
	data.SetLen(len(c.buffer))
	m := unix.Msghdr{
		Name: (*byte)(unsafe.Pointer(&from)), Namelen: unix.SizeofSockaddrLinklayer,
		Iov: &data, Iovlen: 1, Control: &c.control[0],
	}
	m.SetControllen(len(c.control))
	// The call cannot block. unix.Recvmsg would wake the runtime's monitor thread, which costs more than the frame.
	n, _, errno := unix.RawSyscall(unix.SYS_RECVMSG, fd, uintptr(unsafe.Pointer(&m)), unix.MSG_DONTWAIT)
	if c.n, c.oobn, c.err = int(n), int(m.Controllen), nil; errno != 0 {
		c.n, c.oobn, c.err = 0, 0, errno
	}
	c.leaving = from.Pkttype == unix.PACKET_OUTGOING
	return !errors.Is(c.err, unix.EAGAIN)
}

// readControl copies the VLAN tag and the timestamp from the ancillary data into f.
func readControl(oob []byte, f *Frame) {
	for len(oob) >= unix.SizeofCmsghdr {
		header, data, rest, err := unix.ParseOneSocketControlMessage(oob)
		if err != nil {
			return
		}
		switch {
		case header.Level == unix.SOL_PACKET && header.Type == unix.PACKET_AUXDATA &&
			len(data) >= int(unsafe.Sizeof(unix.TpacketAuxdata{})):
			// struct tpacket_auxdata: status, len, snaplen (u32), mac, net, tci, tpid (u16)
			status := binary.NativeEndian.Uint32(data)
			if status&unix.TP_STATUS_VLAN_VALID != 0 {
				f.VLAN = vlanOf(binary.NativeEndian.Uint16(data[16:]))
			}
		case header.Level == unix.SOL_SOCKET && header.Type == unix.SO_TIMESTAMPNS && len(data) >= 16:
			f.Received = time.Unix(int64(binary.NativeEndian.Uint64(data)), int64(binary.NativeEndian.Uint64(data[8:])))
		}
		oob = rest
	}
}

// Close closes the socket and unblocks Receive. It may be called more than once.
func (c *Conn) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	return c.file.Close()
}

// Dropped returns the number of frames that the kernel has dropped since the last call, because the socket's buffer
// was full.
func (c *Conn) Dropped() (int, error) {
	var stats *unix.TpacketStats
	var statsErr error
	err := c.raw.Control(func(fd uintptr) {
		stats, statsErr = unix.GetsockoptTpacketStats(int(fd), unix.SOL_PACKET, unix.PACKET_STATISTICS)
	})
	if err = errors.Join(err, statsErr); err != nil {
		return 0, c.failed("read statistics", err)
	}
	return int(stats.Drops), nil
}
