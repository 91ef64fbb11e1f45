package stationbus

import (
	"fmt"
	"time"

	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
	"bumpless/watchdog/deadline"
)

// followed is one stream with what its protocol needs to be followed.
type followed struct {
	deadline.Stream
	expected expected
	goose    goose.Subscriber
	known    bool // goose.ConfRev is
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

// hearGOOSE takes in a frame of the stream's control block.
func (f *followed) hearGOOSE(at time.Duration, g goose.Frame) {
	f.goose.Tick(at) // an expired stream is not alive
	if _, alive := f.goose.Last(); !f.known || f.expected.confRev == nil && !alive {
		f.goose.ConfRev, f.known = g.PDU.ConfRev, true // what the publisher has is right: no file says otherwise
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
			frame.Flaw, frame.Why = deadline.Invalid, "the publisher says that it needs commissioning"
		case goose.OutOfOrder:
			return
		case goose.WrongConfRev:
			frame.Flaw, frame.Why = deadline.Invalid, fmt.Sprintf("its confRev is %d, subscribers expect %d", g.PDU.ConfRev, f.goose.ConfRev)
		case goose.SimulatedIgnored:
			if _, alive := f.goose.Last(); alive {
				return // subscribers go by the real one
			}
			frame.Flaw, frame.Why = deadline.Simulated, "a test set publishes it"
		}
	}
	if frame.Flaw == "" {
		frame.Flaw, frame.Why = quality(g.PDU.AllData)
	}
	f.Receive(at, frame)
}

// hearSV takes in the samples of one frame.
func (f *followed) hearSV(at time.Duration, simulated bool, a sv.ASDU) {
	before := f.loss.Lost
	f.loss.Receive(a.SmpCnt)
	frame := deadline.Frame{Missed: int(max(0, int64(f.loss.Lost)-int64(before)))}
	if simulated {
		frame.Flaw, frame.Why = deadline.Simulated, "a test set publishes it"
	}
	f.Receive(at, frame)
}

// quality finds the worst Quality in a data set: the bit strings of 13 bits (IEC 61850-7-3,
// table 2). Nothing else in a GOOSE data set has that length.
func quality(data []goose.Data) (flaw deadline.State, why string) {
	for _, d := range data {
		if d.Kind == goose.Structure || d.Kind == goose.Array {
			if inner, because := quality(d.Elements); inner != "" {
				flaw, why = inner, because
			}
		}
		if d.Kind != goose.BitString || len(d.Bytes) != 2 || d.Padding != 3 {
			continue
		}
		switch {
		case d.Bytes[1]&0x10 != 0: // bit 11
			return deadline.InTest, "the quality of its data says test"
		case d.Bytes[0]>>6 != 0: // bits 0 and 1: validity
			flaw, why = deadline.Invalid, "the quality of its data says "+[...]string{"good", "invalid", "reserved", "questionable"}[d.Bytes[0]>>6]
		case d.Bytes[1]&0x08 != 0: // bit 12
			flaw, why = deadline.Invalid, "the quality of its data says that an operator has blocked it"
		}
	}
	return flaw, why
}
