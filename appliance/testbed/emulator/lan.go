package emulator

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/testbed/protection"
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
)

// LAN is an Ethernet hub between emulated machines. It uses unix sockets, so it needs no privileges and no IP
// addresses. It also records the guests' GOOSE frames, like a neighbouring device on the station bus.
type LAN struct {
	path   string
	conn   *net.UnixConn
	mu     sync.Mutex
	ports  []string // socket paths of the machines
	cut    map[string]bool
	frames int // number of guest frames received
	last   protection.Report
	from   string     // port of the last guest frame
	source ether.Addr // source address of the last guest frame
	vlan   ether.VLAN // VLAN tag of the last guest frame
	at     time.Time
	gap    time.Duration // largest gap since the last call of Gap
	boots  []uint32      // guest boot IDs, in sequence of arrival
}

// NewLAN creates a LAN whose sockets are in dir.
func NewLAN(dir, name string) (*LAN, error) {
	l := &LAN{path: filepath.Join(dir, name), cut: map[string]bool{}}
	_ = os.Remove(l.path) // left over from an earlier run
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: l.path, Net: "unixgram"})
	if err != nil {
		return nil, fmt.Errorf("make LAN %s: %w", name, err)
	}
	l.conn = conn
	go l.run()
	return l, nil
}

// Port adds a port for a machine and returns the value for QEMU's -netdev option.
func (l *LAN) Port(id, machine string) string {
	path := l.path + "-" + machine
	_ = os.Remove(path) // left over from the machine's previous run
	l.plug(path)
	return fmt.Sprintf("dgram,id=%s,local.type=unix,local.path=%s,remote.type=unix,remote.path=%s", id, path, l.path)
}

// plug connects the socket at path to the hub.
func (l *LAN) plug(path string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.ports, path) {
		l.ports = append(l.ports, path)
	}
}

// Cut disconnects a machine from the LAN, or reconnects it if cut is false.
func (l *LAN) Cut(machine string, cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut[l.path+"-"+machine] = cut
}

// queued is how many frames the hub buffers for a slow machine, as a switch would.
const queued = 1024

func (l *LAN) run() {
	buffer := make([]byte, 64<<10)
	queues := map[string]chan []byte{}
	defer func() {
		for _, q := range queues {
			close(q)
		}
	}()
	for {
		n, from, err := l.conn.ReadFromUnix(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil || from == nil {
			continue
		}
		l.record(buffer[:n], from.Name)
		frame := bytes.Clone(buffer[:n])
		for _, to := range l.others(from.Name) {
			if queues[to] == nil {
				queues[to] = make(chan []byte, queued)
				go deliver(to, queues[to])
			}
			select {
			case queues[to] <- frame:
			default: // the queue is full, so drop the frame
			}
		}
	}
}

// deliver sends queued frames to a machine. The receiving socket buffers only 10 frames. deliver uses a connected
// socket, because writes then block until there is room.
func deliver(to string, queue <-chan []byte) {
	var conn *net.UnixConn
	for frame := range queue {
		if conn == nil {
			conn, _ = net.DialUnix("unixgram", nil, &net.UnixAddr{Name: to, Net: "unixgram"})
		}
		if conn == nil {
			continue // the machine is off
		}
		if _, err := conn.Write(frame); err != nil { // the machine was switched off; reconnect later
			conn.Close()
			conn = nil
		}
	}
	if conn != nil {
		conn.Close()
	}
}

// sendingSuffix is appended to a port's path to name its separate socket for sending, if it has one.
const sendingSuffix = "-out"

func (l *LAN) others(from string) (list []string) {
	from = strings.TrimSuffix(from, sendingSuffix)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut[from] {
		return nil
	}
	for _, p := range l.ports {
		if p != from && !l.cut[p] {
			list = append(list, p)
		}
	}
	return list
}

func (l *LAN) record(b []byte, from string) {
	frame, err := ether.DecodeFrame(b)
	if err != nil {
		return
	}
	// GOOSE frames have a VLAN tag. A card that puts a virtual function into a VLAN adds a second tag, so skip it.
	const tagged, tagBytes = 0x8100, 4
	if frame.EtherType == tagged && len(frame.Payload) >= tagBytes {
		frame.EtherType, frame.Payload = binary.BigEndian.Uint16(frame.Payload[2:]), frame.Payload[tagBytes:]
	}
	if frame.EtherType != goose.EtherType {
		return
	}
	g, err := goose.Unmarshal(frame.Payload)
	if err != nil {
		return
	}
	r, err := protection.ParseReport(g.PDU.AllData)
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.frames > 0 {
		l.gap = max(l.gap, now.Sub(l.at))
	}
	if len(l.boots) == 0 || l.boots[len(l.boots)-1] != r.BootID {
		l.boots = append(l.boots, r.BootID)
	}
	l.frames++
	l.last, l.at, l.from, l.source, l.vlan = r, now, from, frame.Src, frame.VLAN
}

// Await waits for a new guest frame from the given machine ("" for any). It returns the guest's report and the name
// of the machine.
func (l *LAN) Await(machine string, wait time.Duration) (protection.Report, string, error) {
	began := time.Now()
	for time.Since(began) < wait {
		l.mu.Lock()
		r, at, from := l.last, l.at, strings.TrimPrefix(l.from, l.path+"-")
		l.mu.Unlock()
		if at.After(began) && (machine == "" || from == machine) {
			return r, from, nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return protection.Report{}, "", fmt.Errorf("no guest frame received from %q within %v", machine, wait)
}

// Source returns the source MAC address of the last guest frame.
func (l *LAN) Source() ether.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.source
}

// VLAN returns the VLAN ID of the last guest frame, or 0 if it had none.
func (l *LAN) VLAN() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int(l.vlan.ID)
}

// Boots returns the guest's boot IDs in the sequence in which they were received. If two instances run at once,
// their frames alternate, so an ID appears more than once.
func (l *LAN) Boots() []uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.boots)
}

// Gap returns the longest time between two guest frames since the previous call.
func (l *LAN) Gap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap := l.gap
	l.gap = 0
	return gap
}

// Close shuts the hub down.
func (l *LAN) Close() error { return l.conn.Close() }
