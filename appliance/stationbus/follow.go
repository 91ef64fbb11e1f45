package stationbus

import (
	"fmt"
	"time"

	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
	"bumpless/watchdog/deadline"
)

// followed is a supervised stream, with the state of its GOOSE or Sampled Values subscriber.
type followed struct {
	deadline.Stream
	expected expected
	goose    goose.Subscriber
	known    bool // goose.ConfRev has been set
	loss     sv.Loss
}

func follow(e expected, now time.Duration) *followed {
	f := &followed{Stream: deadline.Watch(e.Expected, now), expected: e}
	f.goose.GocbRef = e.Ref
	if e.confRev != nil {
		f.goose.ConfRev, f.known = *e.confRev, true
	}
	f.loss.Rate = uint16(min(e.RatePerS, 65535))
	return f
}

// receiveGOOSE processes a GOOSE frame of the stream's control block.
func (f *followed) receiveGOOSE(at time.Duration, g goose.Frame) {
	f.goose.Tick(at) // expire the stream first, so that Last reports whether it is alive
	if _, alive := f.goose.Last(); !f.known || f.expected.confRev == nil && !alive {
		f.goose.ConfRev, f.known = g.PDU.ConfRev, true // no confRev is configured, so accept the publisher's
	}
	frame := deadline.Frame{Lives: time.Duration(g.PDU.TimeAllowedToLiveMs) * time.Millisecond}
	for _, n := range f.goose.Receive(at, g) {
		switch n.What {
		case goose.NewState:
			frame.NewState = true
		case goose.Missed:
			frame.Missed = int(n.Count)
		case goose.Restarted:
			frame.Restarted = true
		case goose.NeedsCommission:
			frame.Flaw, frame.Why = deadline.Invalid, "the publisher reports that it needs commissioning"
		case goose.OutOfOrder:
			return
		case goose.WrongConfRev:
			frame.Flaw, frame.Why = deadline.Invalid, fmt.Sprintf("its confRev is %d, subscribers expect %d",
				g.PDU.ConfRev, f.goose.ConfRev)
		case goose.SimulatedIgnored:
			if _, alive := f.goose.Last(); alive {
				return // subscribers ignore simulated frames while the real publisher is alive
			}
			frame.Flaw, frame.Why = deadline.Simulated, "a test set publishes it"
		}
	}
	if frame.Flaw == "" {
		frame.Flaw, frame.Why = quality(g.PDU.AllData)
	}
	f.Receive(at, frame)
}

// receiveSV processes one ASDU of a Sampled Values frame.
func (f *followed) receiveSV(at time.Duration, simulated bool, a sv.ASDU) {
	before := f.loss.Lost
	f.loss.Receive(a.SmpCnt)
	frame := deadline.Frame{Missed: int(max(0, int64(f.loss.Lost)-int64(before)))}
	if simulated {
		frame.Flaw, frame.Why = deadline.Simulated, "a test set publishes it"
	}
	f.Receive(at, frame)
}

// quality returns the worst Quality value in a data set. It recognizes Quality values as bit strings of 13 bits
// (IEC 61850-7-3, table 2), a length that nothing else in a GOOSE data set has.
func quality(data []goose.Data) (flaw deadline.State, reason string) {
	for _, d := range data {
		if d.Kind == goose.Structure || d.Kind == goose.Array {
			if inner, because := quality(d.Elements); inner != "" {
				flaw, reason = inner, because
			}
		}
		if d.Kind != goose.BitString || len(d.Bytes) != 2 || d.Padding != 3 {
			continue
		}
		switch {
		case d.Bytes[1]&0x10 != 0: // bit 11
			return deadline.InTest, "its data has the quality flag test"
		case d.Bytes[0]>>6 != 0: // bits 0 and 1: validity
			validity := [...]string{"good", "invalid", "reserved", "questionable"}[d.Bytes[0]>>6]
			flaw, reason = deadline.Invalid, "the quality of its data is "+validity
		case d.Bytes[1]&0x08 != 0: // bit 12
			flaw, reason = deadline.Invalid, "its data is marked as blocked by an operator"
		}
	}
	return flaw, reason
}
