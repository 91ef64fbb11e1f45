package bandwidth

import (
	"math"
	"time"
)

// # The rate limit of a LAN
//
// A LAN between two hosts also carries other traffic, here called the service: GOOSE, Sampled Values, Raft and
// SCADA. A move uses at most
//
//	capacity - max(reserve, service + headroom)
//
// of each LAN, even while the guest is stopped. The service's traffic is measured as the bytes that the interface
// sent minus the bytes that the move's connections sent, and is then smoothed. A rise takes effect sooner than a
// fall, because a starved move only takes longer, while a starved service loses frames.
//
// The moves of one host divide that rate between them, and do not count as service; see Peers.

// share divides the capacity of one LAN between a move and other traffic. It has no clock and no side effects.
type share struct {
	capacity, reserve float64 // bytes per second on the wire
	service           float64 // other traffic, smoothed, in bytes per second on the wire
	least             float64 // fraction of the capacity that the connections always get, if that is more than trickle
	known             bool    // the other traffic has been measured at least once
}

// Time constants for smoothing the other traffic. After this time, 63 % of a step up or down has taken effect.
const (
	riseTime = 60 * time.Millisecond
	fallTime = 500 * time.Millisecond
)

// measured adds one measurement of the other traffic's rate, in bytes per second, to its moving average.
func (s *share) measured(elapsed time.Duration, service float64) {
	if !s.known {
		s.service, s.known = service, true
		return
	}
	within := fallTime
	if service > s.service {
		within = riseTime
	}
	s.service += (1 - math.Exp(-elapsed.Seconds()/within.Seconds())) * (service - s.service)
}

const (
	// headroom is the fraction of the other traffic's mean rate that is additionally kept free for its bursts. The
	// amount is capped at the configured reserve. Otherwise a move and a replica's copy, each of which counts the other
	// as other traffic, would starve each other.
	headroom = 0.25
	// trickle is the fraction of the LAN's capacity that a move gets however much other traffic there is. A move that
	// gets too little bandwidth then fails with the accurate reason that its estimated downtime is too long, and not
	// because its link appears dead.
	trickle = 0.01
	// unmeasured is the fraction of the LAN's capacity that is kept free for other traffic until that traffic has been
	// measured.
	unmeasured = 0.5
	// payloadShare is the fraction of the bytes on the wire that is TCP payload: 1448 of every 1538 bytes, counting
	// the preamble and the interframe gap.
	payloadShare = 1448.0 / 1538
)

// kept returns the bandwidth that is kept free for other traffic, in bytes per second on the wire.
func (s *share) kept() float64 {
	if !s.known {
		return max(s.reserve, unmeasured*s.capacity)
	}
	return max(s.reserve, s.service+min(headroom*s.service, s.reserve))
}

// allowed returns the payload rate, in bytes per second, that the connections of all moves together may send.
func (s *share) allowed() float64 {
	return payloadShare * max(max(trickle, s.least)*s.capacity, s.capacity-s.kept())
}

// traffic holds the transmit counters of an interface and the part of them that this move's connections caused.
type traffic struct {
	bytes, packets int64 // sent by the interface
	ours, segments int64 // payload bytes and TCP segments sent by this move
}

// Bytes of a frame that are not payload.
const (
	headers      = 14 + 20 + 32 // Ethernet, IPv4, TCP with time stamps
	framingBytes = 4 + 8 + 12   // FCS, preamble and gap, which no interface counts
)

// service returns the bytes on the wire that senders other than this move sent in a measurement interval. It subtracts
// the move's payload and packet headers from the interface's counters. With segmentation offload, the interface counts
// fewer packets than TCP sent segments. The move's headers are then a negligible part of the counters and are not
// subtracted.
func (w traffic) service() float64 {
	bytes, packets := w.bytes-w.ours, w.packets
	if w.packets >= w.segments {
		bytes -= w.segments * headers
		packets -= w.segments
	}
	return float64(max(0, bytes) + packets*framingBytes)
}

func (w traffic) since(before traffic) traffic {
	return traffic{
		bytes:    w.bytes - before.bytes,
		packets:  w.packets - before.packets,
		ours:     w.ours - before.ours,
		segments: w.segments - before.segments,
	}
}
