//go:build linux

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
	f.goose.Tick(at) // first check whether the stream has timed out, so that Last reports correctly whether it is alive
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
		frame.Flaw, frame.Why = gooseQuality(g.PDU.AllData, f.expected.members)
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
	} else {
		frame.Flaw, frame.Why = svQuality(a.SeqData, f.expected.members)
	}
	f.Receive(at, frame)
}
