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

// line is what a long line between two sites does to frames. The kernel's netem does the same
// where there is one.
type line struct {
	BitsPerS float64       // 0: not shaped
	OneWay   time.Duration // delay
	Loss     float64       // of single TCP segments, 0 to 1
}

// queueBytes is the line's buffer: half of what is on the way at a time, at least 2 MB.
func (l line) queueBytes() float64 {
	return max(2e6, l.BitsPerS/8*l.OneWay.Seconds())
}

// link carries frames between two hosts over a line that can be changed and stalled.
type link struct {
	line    atomic.Pointer[line]
	stalled atomic.Bool
	bytes   atomic.Int64 // carried, in both directions
}

func newLink(l line) *link {
	k := new(link)
	k.line.Store(&l)
	return k
}

// dueFrame is a frame on its way.
type dueFrame struct {
	due   time.Time
	frame []byte
}

// maxOnTheWay frames at a time: 100 ms of 1 Gbit/s in single segments.
const maxOnTheWay = 20_000

// carry frames in one direction until the taps are closed. See Bed.Through.
func (k *link) carry(from, to *os.File) {
	way := make(chan dueFrame, maxOnTheWay)
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() {
		for f := range way {
			nap(time.Until(f.due))
			if !k.stalled.Load() {
				_, _ = to.Write(f.frame) // a line may lose a frame
			}
		}
	})
	defer close(way)
	buffer := make([]byte, 64<<10+64)
	free := time.Now() // when the line has sent all that it took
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
			default: // the line is full
			}
		}
	}
}

// nap is more exact than time.Sleep, whose timers wait for the Go scheduler.
func nap(d time.Duration) {
	if d > 0 {
		t := unix.NsecToTimespec(int64(d))
		_ = unix.Nanosleep(&t, nil)
	}
}

// part of a frame that passes, with its length on the wire.
type part struct {
	frame  []byte
	onWire int
}

// Bytes of a frame's headers, and those that no interface counts: preamble, FCS and gap.
const (
	virtioHeader = 10
	ethernet     = 14
	between      = 24
)

// pass gives the parts of a frame that the line does not lose. Frames come as TCP's
// segmentation offload leaves them, with up to 64 KiB: each segment is lost by itself.
func (l line) pass(f []byte, backlog time.Duration) (list []part) {
	room := l.queueBytes() - backlog.Seconds()*l.BitsPerS/8
	if l.BitsPerS == 0 {
		room = 1 << 40
	}
	head, segment := layout(f)
	if segment == 0 {
		if float64(len(f)) <= room && rand.Float64() >= l.Loss {
			list = append(list, part{append([]byte(nil), f...), len(f) - virtioHeader + between})
		}
		return list
	}
	from, end := head, len(f)
	keep := func(to int) {
		if to > from {
			segments := (to - from + segment - 1) / segment
			list = append(list, part{cut(f, head, from, to, segment), to - from + segments*(head-virtioHeader+between)})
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

// layout of a frame that stands for several TCP segments: the length of its headers, and that
// of a segment; 0 for an ordinary frame.
func layout(f []byte) (head, segment int) {
	if len(f) < virtioHeader+ethernet+40 || f[1] == 0 { // gso_type
		return 0, 0
	}
	tcp := virtioHeader + ethernet + headerIP(f[virtioHeader+ethernet:])
	return tcp + int(f[tcp+12]>>4)*4, int(binary.LittleEndian.Uint16(f[4:])) // gso_size
}

// headerIP is the length of a packet's IP header. What TCP's segmentation offload leaves has no
// extension headers of IPv6.
func headerIP(ip []byte) int {
	if ip[0]>>4 == 6 {
		return 40
	}
	return int(ip[0]&15) * 4
}

// cut makes a frame of some of the segments: its lengths, TCP sequence number and checksums
// are its own.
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
	// The kernel completes the checksum, which begins as that of the pseudo header.
	pseudo := append(append([]byte(nil), addresses...), 0, 6, byte(len(tcp)>>8), byte(len(tcp)))
	binary.BigEndian.PutUint16(tcp[16:], sum(pseudo))
	return g
}

// sum is the Internet checksum before its complement (RFC 1071).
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
