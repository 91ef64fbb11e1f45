package pair

import (
	"testing"
	"time"

	"bumpless/appliance/testbed"
)

func TestBlackoutEndsWithTheFirstFrameAfterThePause(t *testing.T) {
	zero := time.Unix(1000, 0)
	at := func(ms int) time.Time { return zero.Add(time.Duration(ms) * time.Millisecond) }
	// The guest sends a frame every 10 ms except during the pause. Much later it has an unrelated gap of 400 ms.
	sight := func(to string, pauseMs int) (seen testbed.Sightings) {
		for ms := 0; ms <= 1000; ms += 10 {
			seen = append(seen, testbed.Sighting{At: at(ms), Source: "src"})
		}
		for ms := 1000 + pauseMs; ms < 3000; ms += 10 {
			seen = append(seen, testbed.Sighting{At: at(ms), Source: to})
		}
		return append(seen, testbed.Sighting{At: at(3400), Source: to})
	}
	for _, c := range []struct {
		name    string
		to      string
		pauseMs int
		end     time.Time // as reported by the hypervisor
		wantMs  int
	}{
		{"moved", "dst", 200, at(1195), 190},
		{"rolled back, running again 5 ms before its next frame", "src", 280, at(1275), 270},
		{"refused, never stopped", "src", 10, at(1500), 0},
		{"rolled back, blackout longer than Afterglow", "src", 1300, at(1275), 1290},
		{"only one late frame", "src", 3000, at(1275), 2390}, // the frame at 3400 ms
		{"no further frame", "src", 9000, at(1275), 3990},
	} {
		want := time.Duration(c.wantMs) * time.Millisecond
		seen := sight(c.to, c.pauseMs)
		if c.pauseMs == 9000 {
			seen = seen[:len(seen)-1]
		}
		if got := blackout(seen, "src", c.end, at(5000), 10*time.Millisecond); got != want {
			t.Errorf("%s: blackout() = %v; want %v", c.name, got, want)
		}
	}
}
