package stationbus

import (
	"testing"

	"bumpless/iec61850/data"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

func TestLostGOOSEFramesAreCounted(t *testing.T) {
	for _, c := range []struct {
		name string
		play [][3]uint32 // stNum, sqNum, seconds of the event
		want int
	}{
		{"none", [][3]uint32{{1, 5, 9}, {1, 6, 9}, {2, 0, 10}, {2, 1, 10}}, 0},
		{"two repetitions", [][3]uint32{{1, 5, 9}, {1, 8, 9}}, 2},
		{"the first frame of an event", [][3]uint32{{1, 5, 9}, {2, 1, 10}}, 1},
		{"publisher restarted", [][3]uint32{{7, 500, 9}, {1, 0, 30}, {1, 1, 30}}, 0},
		{"one came late", [][3]uint32{{1, 5, 9}, {1, 7, 9}, {1, 6, 9}, {1, 8, 9}}, 1},
	} {
		var n lossTracker
		lost := 0
		for _, p := range c.play {
			lost += n.lostStates(goose.PDU{GocbRef: "g", StNum: p[0], SqNum: p[1], T: data.Timestamp{Seconds: p[2]}})
		}
		if lost != c.want {
			t.Errorf("%s: %d are lost; want %d", c.name, lost, c.want)
		}
	}
}

func TestLostSamplesAreCounted(t *testing.T) {
	var n lossTracker
	lost := 0
	for i := range 12_000 {
		if i < 5_000 || i >= 5_123 {
			lost += n.lostSamples(sv.ASDU{SvID: "MU01", SmpCnt: uint16(i % 4000)})
		}
	}
	if lost != 123 {
		t.Errorf("%d samples are lost; want 123", lost)
	}
	for i := range 2 * maxNumbered {
		n.lostSamples(sv.ASDU{SvID: string(rune('A' + i))})
	}
	if len(n.samples) != maxNumbered {
		t.Errorf("%d streams of one guest are followed; want %d at most", len(n.samples), maxNumbered)
	}
}
