package stationbus

import (
	"testing"
	"time"
)

func TestOnlyTwoSendersAlternate(t *testing.T) {
	for _, tt := range []struct {
		name string
		// Each character of a test case is one event: "o" is a frame that leaves this host, "i" a frame that arrives,
		// "m" a new instance of the guest, and "." a pause of 20 s.
		frames string
		want   bool
	}{
		{"one instance", "oooooooooo", false},
		{"moves back and forth", "oomiimoomiimoomiimoo", false},
		{"failovers that this host has not applied", "oo.ii.oo.ii.oo.ii", false},
		{"two instances", "oooioiooi", true},
		{"one has stopped", "oioioioi.i", false},
	} {
		var a alternation
		var now time.Duration
		for _, f := range tt.frames {
			switch now += 2 * time.Second; f {
			case 'm':
				a.setEpoch(a.epoch + 1)
			case '.':
				now += 20 * time.Second
			default:
				a.receive(now, f == 'o')
			}
		}
		if got := a.twice(now); got != tt.want {
			t.Errorf("%s: twice() = %v; want %v", tt.name, got, tt.want)
		}
	}
}
