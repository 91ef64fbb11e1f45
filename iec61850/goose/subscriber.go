package goose

import (
	"cmp"
	"time"
)

// Event is the kind of event that a Subscriber reports.
type Event string

// The events that a Subscriber reports.
const (
	NewState         Event = "new-state"          // stNum changed
	Repeated         Event = "repeated"           // the same state again
	Missed           Event = "missed"             // frames are missing before this one
	OutOfOrder       Event = "out-of-order"       // an old frame; ignored
	Expired          Event = "expired"            // timeAllowedToLive ran out
	Revived          Event = "revived"            // a frame arrived after Expired
	Restarted        Event = "restarted"          // the publisher's counters started over
	Deviating        Event = "deviating"          // a new state's frame violates the standard; see Frame.Deviations
	WrongConfRev     Event = "wrong-conf-rev"     // unexpected confRev; the frame is ignored
	NeedsCommission  Event = "needs-commission"   // ndsCom is set
	SimulatedIgnored Event = "simulation-ignored" // simulated frame, or real one while simulating
)

// Notice is one event of a Subscriber. For Missed, Count is the number of missing frames.
type Notice struct {
	What  Event
	Count uint32
}

// Subscriber follows one GOOSE control block. It is not safe for concurrent
// use.
type Subscriber struct {
	GocbRef   string
	ConfRev   uint32
	Simulated bool // LPHD.Sim: accept simulated frames instead of real ones

	last     PDU
	received bool
	expired  bool
	deadline time.Duration
	lives    time.Duration // the last timeAllowedToLive that was not 0
	restart  candidate
}

// candidate tracks frames with lower counters, which are either delayed or come from a restarted publisher.
type candidate struct {
	last  PDU
	since time.Duration // arrival time of the first such frame
	seen  bool
}

const (
	// restartProof is longer than any network delay. If only lower, advancing counters arrive for this long, the
	// publisher has restarted and has no valid clock.
	restartProof = time.Second
	// usualLife is the default for a timeAllowedToLive of 0. Most publishers repeat a stable state every 2 s, and this
	// is twice that interval.
	usualLife = 4 * time.Second
)

// Last returns the newest accepted PDU, and whether the stream is alive.
func (s *Subscriber) Last() (PDU, bool) { return s.last, s.received && !s.expired }

// Receive processes a frame that arrived at time now, and returns the resulting events. It ignores frames of other
// control blocks.
func (s *Subscriber) Receive(now time.Duration, f Frame) []Notice {
	p := f.PDU
	if p.GocbRef != s.GocbRef {
		return nil
	}
	if (p.Simulation || f.Simulated) != s.Simulated {
		return []Notice{{What: SimulatedIgnored}}
	}
	if p.ConfRev != s.ConfRev {
		return []Notice{{What: WrongConfRev}}
	}
	// Check for expiry first, in case the caller rarely calls Tick.
	notices := s.Tick(now)
	if p.NdsCom {
		notices = append(notices, Notice{What: NeedsCommission})
	}
	missed, old := Between(s.last, p)
	restarted := s.received && old && s.restarted(now, p)
	what := Repeated
	switch {
	case !s.received:
		what = NewState
	case s.expired:
		notices = append(notices, Notice{What: Revived})
		if old || p.StNum != s.last.StNum { // lower counters mean that the publisher has restarted
			what = NewState
		}
	case restarted:
		notices = append(notices, Notice{What: Restarted})
		what = NewState
	case old:
		return append(notices, Notice{What: OutOfOrder})
	default:
		if missed > 0 {
			notices = append(notices, Notice{What: Missed, Count: missed})
		}
		// The same stNum with a later timestamp means that the publisher restarted while its frames were lost.
		if p.StNum != s.last.StNum || missed > 0 && p.T.After(s.last.T) {
			what = NewState
		}
	}
	if what == NewState && len(f.Deviations) > 0 {
		notices = append(notices, Notice{What: Deviating})
	}
	s.accept(now, p)
	return append(notices, Notice{What: what})
}

func (s *Subscriber) accept(now time.Duration, p PDU) {
	if p.TimeAllowedToLiveMs != 0 {
		s.lives = time.Duration(p.TimeAllowedToLiveMs) * time.Millisecond
	}
	s.last, s.received, s.expired, s.restart = p, true, false, candidate{}
	s.deadline = now + cmp.Or(s.lives, usualLife)
}

// restarted reports whether a frame with lower counters comes from a restarted publisher, and is not merely delayed. A
// later event timestamp proves a restart. For a publisher that has also lost its clock, see restartProof.
func (s *Subscriber) restarted(now time.Duration, p PDU) bool {
	if p.T.After(s.last.T) {
		return true
	}
	if _, old := Between(s.restart.last, p); !s.restart.seen || old {
		s.restart = candidate{last: p, since: now, seen: true}
		return false
	}
	s.restart.last = p
	return now-s.restart.since >= restartProof
}

// Between returns the number of frames that are missing between last and p. old is true if p is not newer than last.
func Between(last, p PDU) (missed uint32, old bool) {
	states, frames := ahead(last.StNum, p.StNum), ahead(last.SqNum, p.SqNum)
	switch {
	case states < 0, states == 0 && frames <= 0:
		return 0, true
	case states > 0:
		return uint32(states-1) + p.SqNum, false
	}
	return uint32(frames - 1), false
}

// ahead returns how many steps a counter has advanced, or a negative number if it went back. Counters roll over to 1,
// because 0 is reserved (IEC 61850-8-1, 18.1.2.5).
func ahead(from, to uint32) int32 {
	d := int32(to - from)
	if d > 0 && to < from && to != 0 {
		d--
	}
	return d
}

// Tick returns an Expired event, once, if the stream's timeAllowedToLive has run out at time now.
func (s *Subscriber) Tick(now time.Duration) []Notice {
	if !s.received || s.expired || now <= s.deadline {
		return nil
	}
	s.expired = true
	return []Notice{{What: Expired}}
}
