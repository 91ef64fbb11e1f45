//go:build linux

package stationbus

import (
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// lossTracker detects a guest's lost frames from their sequence numbers. GOOSE counts the frames since the last event
// (sqNum), and Sampled Values count the samples within each second (smpCnt).
type lossTracker struct {
	goose   map[string]goose.PDU // newest frame, by control block
	samples map[string]*sampled  // by svID
}

// maxNumbered limits the streams that are tracked for one guest, because the guest controls their names.
const maxNumbered = 32

// lost returns the number of GOOSE frames and of samples that are missing before f.
func (n *lossTracker) lost(f ether.Frame) (states, samples int) {
	switch f.EtherType {
	case goose.EtherType:
		if g, err := goose.Unmarshal(f.Payload); err == nil {
			states = n.lostStates(g.PDU)
		}
	case sv.EtherType:
		if s, err := sv.Unmarshal(f.Payload); err == nil {
			for _, a := range s.ASDUs {
				samples += n.lostSamples(a)
			}
		}
	}
	return states, samples
}

// mostLost is the largest jump in sequence numbers that counts as loss. A larger jump means that the publisher has
// renumbered its frames.
const mostLost = 100_000

func (n *lossTracker) lostStates(p goose.PDU) int {
	last, known := n.goose[p.GocbRef]
	if !known && len(n.goose) >= maxNumbered {
		return 0
	}
	if n.goose == nil {
		n.goose = map[string]goose.PDU{}
	}
	missed, old := goose.Between(last, p)
	if known && old && !p.T.After(last.T) {
		return 0 // a late or duplicate frame
	}
	n.goose[p.GocbRef] = goose.PDU{StNum: p.StNum, SqNum: p.SqNum, T: p.T}
	if !known || old || missed > mostLost {
		return 0 // the first frame, or the publisher has restarted
	}
	return int(missed)
}

func (n *lossTracker) lostSamples(a sv.ASDU) int {
	s := n.samples[a.SvID]
	if s == nil {
		if len(n.samples) >= maxNumbered {
			return 0
		}
		if n.samples == nil {
			n.samples = map[string]*sampled{}
		}
		n.samples[a.SvID] = &sampled{last: int(a.SmpCnt), top: int(a.SmpCnt)}
		return 0
	}
	return s.next(int(a.SmpCnt))
}

// sampled tracks the smpCnt of a Sampled Values stream, which wraps every second. The sample rate is learned from top,
// the highest count so far.
type sampled struct{ last, top int }

func (s *sampled) next(n int) (lost int) {
	switch {
	case n > s.last:
		lost = n - s.last - 1
	case s.last-n <= s.top/16:
		return 0 // a late or duplicate sample
	default:
		lost = s.top - s.last + n
	}
	s.last, s.top = n, max(s.top, n)
	return lost
}
