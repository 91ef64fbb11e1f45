package goose

import (
	"time"

	"bumpless/iec61850/data"
)

// Timing sets the intervals at which a publisher repeats a state.
type Timing struct {
	T1 time.Duration // interval before the first repetition after a change
	T0 time.Duration // interval for a stable state; intervals double from T1 up to T0
	// Lives is timeAllowedToLive as a multiple of the interval to the next frame. Common stacks use 3, which tolerates
	// two lost frames.
	Lives int
}

// Publisher produces the frames of one GOOSE control block. Times are durations since any origin that the caller
// chooses. A Publisher is not safe for concurrent use.
type Publisher struct {
	frame    Frame
	timing   Timing
	interval time.Duration
	due      time.Duration
	started  bool
}

// NewPublisher returns a Publisher that uses frame as a template. It replaces the frame's data, counters and times.
func NewPublisher(frame Frame, timing Timing) *Publisher {
	frame.PDU.StNum, frame.PDU.SqNum = 0, 0
	return &Publisher{frame: frame, timing: timing}
}

// Set publishes a new state. It increments stNum and makes a frame due at time now. wall is the event's timestamp. The
// caller must not modify set afterwards.
func (p *Publisher) Set(set []data.Value, now time.Duration, wall data.Timestamp) {
	p.started = true
	p.frame.PDU.AllData = set
	p.frame.PDU.T = wall
	p.frame.PDU.StNum++
	if p.frame.PDU.StNum == 0 { // 0 is reserved (IEC 61850-8-1, 18.1.2.5)
		p.frame.PDU.StNum = 1
	}
	p.frame.PDU.SqNum = 0
	p.interval = p.timing.T1
	p.due = now
}

// Due returns when the next frame is due. It returns false before the first call to Set.
func (p *Publisher) Due() (time.Duration, bool) { return p.due, p.started }

// Poll returns the next frame if it is due at time now. After a delay it returns only one frame, and skips the missed
// repetitions.
func (p *Publisher) Poll(now time.Duration) (Frame, bool) {
	if !p.started || now < p.due {
		return Frame{}, false
	}
	f := p.frame
	f.PDU.TimeAllowedToLiveMs = uint32(max(1, (time.Duration(p.timing.Lives) * p.interval).Milliseconds()))
	p.due += p.interval
	if p.due <= now {
		p.due = now + p.interval
	}
	p.interval = min(2*p.interval, p.timing.T0)
	p.frame.PDU.SqNum++
	if p.frame.PDU.SqNum == 0 { // 0 is reserved for the first frame of a state
		p.frame.PDU.SqNum = 1
	}
	return f, true
}
