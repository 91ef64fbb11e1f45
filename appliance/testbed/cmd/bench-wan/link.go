package main

import (
	"encoding/binary"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// line describes a simulated WAN link between two sites. It replaces netem, which not every kernel has.
type line struct {
	BitsPerS float64       // 0: not shaped
	OneWay   time.Duration // delay
	Loss     float64       // probability of losing each TCP segment, 0 to 1
}

// queueBytes returns the size of the link's buffer: half the bandwidth-delay product, but at least 2 MB.
func (l line) queueBytes() float64 {
	return max(2e6, l.BitsPerS/8*l.OneWay.Seconds())
}

// link is a simulated WAN link. It forwards frames between two hosts with a given delay, rate and packet loss. Tests
// can change these values or stall the link.
type link struct {
	line    atomic.Pointer[line]
	stalled atomic.Bool
	bytes   atomic.Int64 // total carried in both directions
}

func newLink(l line) *link {
	k := new(link)
	k.line.Store(&l)
	return k
}

// dueFrame is a frame in transit, with its delivery time.
type dueFrame struct {
	due   time.Time
	frame []byte
}

// maxInFlight is the maximum number of frames in transit. It covers 100 ms at 1 Gbit/s in single segments.
const maxInFlight = 20_000

// carry forwards frames in one direction until the taps are closed. See Bed.Through.
func (k *link) carry(from, to *os.File) {
	way := make(chan dueFrame, maxInFlight)
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() {
		for f := range way {
			preciseSleep(time.Until(f.due))
			if !k.stalled.Load() {
				_, _ = to.Write(f.frame) // a failed write is just another lost frame
			}
		}
	})
	defer close(way)
	buffer := make([]byte, 64<<10+64)
	free := time.Now() // when the link will have sent all queued frames
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return // closed
		}
		l := *k.line.Load()
		now := time.Now()
		if free.Before(now) {
			free = now
		}
		for _, p := range l.pass(buffer[:n], free.Sub(now)) {
			if l.BitsPerS > 0 {
				free = free.Add(time.Duration(float64(p.onWire) * 8 / l.BitsPerS * 1e9))
			}
			k.bytes.Add(int64(p.onWire))
			select {
			case way <- dueFrame{free.Add(l.OneWay), p.frame}:
			default: // drop the frame, because the queue is full
			}
		}
	}
}

// preciseSleep is more accurate than time.Sleep, whose timers depend on the Go scheduler.
func preciseSleep(d time.Duration) {
	if d > 0 {
		t := unix.NsecToTimespec(int64(d))
		_ = unix.Nanosleep(&t, nil)
	}
}

// part is a piece of a large TCP frame that the simulated link did not drop, with its length on the wire in bytes.
type part struct {
	frame  []byte
	onWire int
}

// Header sizes in bytes. wireOverhead covers the preamble, FCS and inter-frame gap, which no interface counts.
const (
	virtioHeader = 10
	ethernet     = 14
	wireOverhead = 24
)

// pass returns the parts of a frame that the link does not lose. With TCP segmentation offload, a frame has up to 64
// KiB, so each of its segments is dropped independently.
func (l line) pass(f []byte, backlog time.Duration) (list []part) {
	room := l.queueBytes() - backlog.Seconds()*l.BitsPerS/8
	if l.BitsPerS == 0 {
		room = 1 << 40
	}
	head, segment := layout(f)
	if segment == 0 {
		if float64(len(f)) <= room && rand.Float64() >= l.Loss {
			list = append(list, part{append([]byte(nil), f...), len(f) - virtioHeader + wireOverhead})
		}
		return list
	}
	from, end := head, len(f)
	keep := func(to int) {
		if to > from {
			segments := (to - from + segment - 1) / segment
			list = append(list, part{cut(f, head, from, to, segment),
				to - from + segments*(head-virtioHeader+wireOverhead)})
		}
	}
	for at := head; at < end; at += segment {
		next := min(at+segment, end)
		if float64(next) > room {
			keep(at)
			return list // the rest does not fit into the buffer
		}
		if l.Loss > 0 && rand.Float64() < l.Loss {
			keep(at)
			from = next
		}
	}
	keep(end)
	return list
}

// layout returns the header length and segment size of a frame that contains several TCP segments. For an ordinary
// frame it returns zeros.
func layout(f []byte) (head, segment int) {
	if len(f) < virtioHeader+ethernet+40 || f[1] == 0 { // gso_type
		return 0, 0
	}
	tcp := virtioHeader + ethernet + headerIP(f[virtioHeader+ethernet:])
	return tcp + int(f[tcp+12]>>4)*4, int(binary.LittleEndian.Uint16(f[4:])) // gso_size
}

// headerIP returns the length of a packet's IP header. Offloaded TCP packets have no IPv6 extension headers.
func headerIP(ip []byte) int {
	if ip[0]>>4 == 6 {
		return 40
	}
	return int(ip[0]&15) * 4
}

// cut builds a new frame from the segments in f[from:to], and adjusts its lengths, TCP sequence number and checksums.
func cut(f []byte, head, from, to, segment int) []byte {
	g := append(append(make([]byte, 0, head+to-from), f[:head]...), f[from:to]...)
	if to-from <= segment {
		g[1] = 0 // an ordinary frame
		binary.LittleEndian.PutUint16(g[4:], 0)
	}
	ip := g[virtioHeader+ethernet:]
	headIP := headerIP(ip)
	addresses := ip[12:20]
	if headIP == 40 {
		addresses = ip[8:40]
		binary.BigEndian.PutUint16(ip[4:], uint16(len(ip)-headIP))
	} else {
		binary.BigEndian.PutUint16(ip[2:], uint16(len(ip)))
		ip[10], ip[11] = 0, 0
		binary.BigEndian.PutUint16(ip[10:], ^sum(ip[:headIP]))
	}
	tcp := ip[headIP:]
	binary.BigEndian.PutUint32(tcp[4:], binary.BigEndian.Uint32(tcp[4:])+uint32(from-head))
	// Store the checksum of the pseudo header. The kernel computes the rest.
	pseudo := append(append([]byte(nil), addresses...), 0, 6, byte(len(tcp)>>8), byte(len(tcp)))
	binary.BigEndian.PutUint16(tcp[16:], sum(pseudo))
	return g
}

// sum returns the Internet checksum of b without the final complement (RFC 1071).
func sum(b []byte) uint16 {
	var s uint32
	for i := 0; i+1 < len(b); i += 2 {
		s += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for s>>16 != 0 {
		s = s&0xffff + s>>16
	}
	return uint16(s)
}
