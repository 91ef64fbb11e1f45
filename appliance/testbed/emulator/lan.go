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

// LAN is an Ethernet hub between machines, over unix sockets: it needs no rights and
// no addresses of this machine. It hears the guests, as a neighbour on the station
// bus does.
type LAN struct {
	path   string
	conn   *net.UnixConn
	mu     sync.Mutex
	ports  []string // of machines
	cut    map[string]bool
	frames int // of guests
	last   protection.Report
	from   string     // the port that the last one came from
	source ether.Addr // of the last one
	vlan   ether.VLAN // of the last one
	at     time.Time
	gap    time.Duration // the largest since Gap
	boots  []uint32      // of guests, one after the other
}

// NewLAN makes one whose sockets lie in dir.
func NewLAN(dir, name string) (*LAN, error) {
	l := &LAN{path: filepath.Join(dir, name), cut: map[string]bool{}}
	_ = os.Remove(l.path) // of a run before
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: l.path, Net: "unixgram"})
	if err != nil {
		return nil, fmt.Errorf("make LAN %s: %w", name, err)
	}
	l.conn = conn
	go l.run()
	return l, nil
}

// Port adds a machine, and returns what QEMU is told.
func (l *LAN) Port(id, machine string) string {
	path := l.path + "-" + machine
	_ = os.Remove(path) // of the machine's run before
	l.plug(path)
	return fmt.Sprintf("dgram,id=%s,local.type=unix,local.path=%s,remote.type=unix,remote.path=%s", id, path, l.path)
}

// plug a port in.
func (l *LAN) plug(path string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.ports, path) {
		l.ports = append(l.ports, path)
	}
}

// Cut pulls a machine's cable, or plugs it in again.
func (l *LAN) Cut(machine string, cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut[l.path+"-"+machine] = cut
}

// queued frames for a machine that is slow to take them, as in a switch.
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
		l.hear(buffer[:n], from.Name)
		frame := bytes.Clone(buffer[:n])
		for _, to := range l.others(from.Name) {
			if queues[to] == nil {
				queues[to] = make(chan []byte, queued)
				go deliver(to, queues[to])
			}
			select {
			case queues[to] <- frame:
			default: // lost
			}
		}
	}
}

// deliver frames to a machine. The socket is connected, so that a write waits for room
// at the other end: there is room for 10 frames.
func deliver(to string, queue <-chan []byte) {
	var conn *net.UnixConn
	for frame := range queue {
		if conn == nil {
			conn, _ = net.DialUnix("unixgram", nil, &net.UnixAddr{Name: to, Net: "unixgram"})
		}
		if conn == nil {
			continue // the machine is off
		}
		if _, err := conn.Write(frame); err != nil { // it was switched off, and is another process when it comes back
			conn.Close()
			conn = nil
		}
	}
	if conn != nil {
		conn.Close()
	}
}

// sendingSuffix of a port that sends from a socket of its own.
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

func (l *LAN) hear(b []byte, from string) {
	frame, err := ether.DecodeFrame(b)
	if err != nil {
		return
	}
	// A card that puts a virtual function into a VLAN adds its tag to that of the frame, as GOOSE has one.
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

// Await waits until a guest is heard after now from a machine, "" for any, and
// returns which it was.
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
	return protection.Report{}, "", fmt.Errorf("no guest was heard from %q within %v", machine, wait)
}

// Source is the MAC address that the last frame of a guest came from.
func (l *LAN) Source() ether.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.source
}

// VLAN of the last frame of a guest; 0 for none.
func (l *LAN) VLAN() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int(l.vlan.ID)
}

// Boots are the guest's boot IDs in the order in which they were heard. Two copies that run at one
// time are heard in turn: then an ID comes back after another one.
func (l *LAN) Boots() []uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.boots)
}

// Gap is the largest time between two frames of the guest since it was asked last.
func (l *LAN) Gap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap := l.gap
	l.gap = 0
	return gap
}

// Close ends the LAN.
func (l *LAN) Close() error { return l.conn.Close() }
