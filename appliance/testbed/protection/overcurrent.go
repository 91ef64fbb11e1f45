package protection

import (
	"errors"

	"bumpless/iec61850/data"
	"bumpless/iec61850/sv"
)

// Settings of the overcurrent element, in amperes RMS.
const (
	PickUpA  = 2000
	DropOffA = 1900
)

const (
	frequencyHz = 50
	phases      = 3
)

// Overcurrent is an instantaneous phase overcurrent element (ANSI 50, IEC 61850 PIOC). It computes each phase's RMS
// current over the last cycle. It trips when one phase exceeds PickUpA, and resets when all are below DropOffA.
// After a jump of the sample counter, it keeps its state until it has a complete cycle again.
type Overcurrent struct {
	ratePerS    int
	count       int             // the expected smpCnt
	consecutive int             // number of samples since the last jump, up to one cycle
	squares     [][phases]int64 // ring buffer of one cycle, in A²
	next        int
	sums        [phases]int64
	trip        bool
}

// NewOvercurrent returns an element for a 50 Hz stream with the given number of samples per second.
func NewOvercurrent(ratePerS uint16) *Overcurrent {
	return &Overcurrent{ratePerS: int(ratePerS), squares: make([][phases]int64, max(1, ratePerS/frequencyHz))}
}

// Sample processes the next sample and reports whether the element trips.
func (o *Overcurrent) Sample(smpCnt uint16, m [sv.Channels]sv.Measurement) bool {
	if int(smpCnt) != o.count {
		o.consecutive = 0
	}
	o.count, o.consecutive = (int(smpCnt)+1)%o.ratePerS, min(o.consecutive+1, len(o.squares))
	var highest int64
	for phase := range phases {
		amperes := int64(m[phase].Value) / 1000
		o.sums[phase] += amperes*amperes - o.squares[o.next][phase]
		o.squares[o.next][phase] = amperes * amperes
		highest = max(highest, o.sums[phase])
	}
	o.next = (o.next + 1) % len(o.squares)
	if o.consecutive < len(o.squares) {
		return o.trip
	}
	limit := int64(PickUpA)
	if o.trip {
		limit = DropOffA
	}
	o.trip = highest > limit*limit*int64(len(o.squares))
	return o.trip
}

// TripConfRev is the configuration revision (confRev) of the GOOSE stream in which the guest publishes trips.
const TripConfRev = 1

// TripDataSet returns the data set of the trip stream: PTRC.Tr.general and its quality.
func TripDataSet(trip, inTest bool) []data.Value {
	quality := data.Value{Kind: data.BitString, Bytes: []byte{0, 0}, Padding: 3}
	if inTest {
		quality = TestQuality
	}
	return []data.Value{{Kind: data.Boolean, Bool: trip}, quality}
}

// ParseTrip decodes the data set of the trip stream and reports whether the protection trips.
func ParseTrip(set []data.Value) (bool, error) {
	if len(set) != 2 || set[0].Kind != data.Boolean || set[1].Kind != data.BitString {
		return false, errors.New("parse the guest's trip: want a boolean and a quality")
	}
	return set[0].Bool, nil
}
