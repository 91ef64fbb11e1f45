package relay

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestRateLimit(t *testing.T) {
	p := newPair(t, func(near, _ *Options) { near.RateMbitPerS, near.ReserveMbitPerS = 80, 16 })
	p.serve(t, digest)
	data := make([]byte, 4<<20) // 0.5 s at 64 Mbit/s
	r := rand.New(rand.NewPCG(1, 2))
	for i := range data {
		data[i] = byte(r.Uint32())
	}
	time.Sleep(150 * time.Millisecond)
	began := time.Now()
	must(t, sendAll(p.dial(t), data))
	// The first bytes are sent in a burst, before pacing takes effect.
	if took := time.Since(began); took < 300*time.Millisecond {
		t.Errorf("4 MiB at 64 Mbit/s took %v; want 0.5 s or a little less", took)
	}
}

func TestReleaseNeedsShortDowntime(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		pauses []time.Duration // predicted downtimes, one every 100 ms
		want   int             // index of the prediction at which the guest may be stopped, or -1 for never
	}{
		"negligible": {[]time.Duration{400 * ms, 200 * ms, 15 * ms}, 2},
		"short and steady": {append([]time.Duration{200 * ms, 100 * ms, 98 * ms},
			slices.Repeat([]time.Duration{99 * ms}, 20)...), 11},
		"short and improving": {
			[]time.Duration{140 * ms, 120 * ms, 100 * ms, 80 * ms, 60 * ms, 50 * ms, 40 * ms, 30 * ms},
			-1,
		},
		"always long": {make([]time.Duration, 1000), -1},
	} {
		r := release{target: 150 * ms}
		got := -1
		for i, pause := range c.pauses {
			if pause == 0 {
				pause = 400 * ms
			}
			if r.ready(time.Duration(i)*100*ms, pause) {
				got = i
				break
			}
		}
		if got != c.want {
			t.Errorf("%s: released at %d; want %d", name, got, c.want)
		}
	}
}
