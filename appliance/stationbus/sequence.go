package stationbus

import (
	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

// numbers of a guest's frames tell which of them were lost on their way here: GOOSE counts
// its frames since the last event (sqNum), and Sampled Values the samples of each second
// (smpCnt).
type numbers struct {
	goose   map[string]goose.PDU // newest frame, by control block
	samples map[string]*sampled  // by svID
}

// maxNumbered bounds the streams of one guest that are followed: their names are the guest's.
const maxNumbered = 32

// lost are the frames or samples that are missing before this frame.
func (n *numbers) lost(f ether.Frame) (states, samples int) {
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

// mostLost in a row: a publisher that counts on from elsewhere has lost nothing.
const mostLost = 100_000

func (n *numbers) lostStates(p goose.PDU) int {
	last, known := n.goose[p.GocbRef]
	if !known && len(n.goose) >= maxNumbered {
		return 0
	}
	if n.goose == nil {
		n.goose = map[string]goose.PDU{}
	}
	missed, old := goose.Between(last, p)
	if known && old && !p.T.After(last.T) {
		return 0 // it came late, or twice
	}
	n.goose[p.GocbRef] = goose.PDU{StNum: p.StNum, SqNum: p.SqNum, T: p.T}
	if !known || old || missed > mostLost {
		return 0 // the first one, or a publisher that was started anew
	}
	return int(missed)
}

func (n *numbers) lostSamples(a sv.ASDU) int {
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

// sampled is a stream of samples, whose count begins anew each second. How many there are in a
// second is seen: top is the highest count so far.
type sampled struct{ last, top int }

func (s *sampled) next(n int) (lost int) {
	switch {
	case n > s.last:
		lost = n - s.last - 1
	case s.last-n <= s.top/16:
		return 0 // it came late, or twice
	default:
		lost = s.top - s.last + n
	}
	s.last, s.top = n, max(s.top, n)
	return lost
}
