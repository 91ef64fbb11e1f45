package stationbus

import (
	"testing"
	"time"
)

func TestResumeLatencyExcludesPeriod(t *testing.T) {
	since := time.Now()
	every := func(first, period time.Duration, n int) (f frameTimes) {
		for i := range n {
			f.add(since.Add(first + time.Duration(i)*period))
		}
		return f
	}
	const ms = time.Millisecond
	for _, c := range []struct {
		name   string
		frames frameTimes
		want   int
		ok     bool
	}{
		{"GOOSE every 10 ms", every(70*ms, 10*ms, 40), 60, true},
		{"Sampled Values", every(5*ms, 250*time.Microsecond, 2000), 4, true},
		{"first frame before COMMIT was reported", every(-3*ms, 10*ms, 40), 0, true},
		{"within its period", every(8*ms, 10*ms, 40), 0, true},
		{"too few frames to measure", every(400*ms, 100*ms, 5), 0, false},
		{"silence", frameTimes{}, 0, false},
	} {
		if got, ok := c.frames.resumeLatency(since); got != c.want || ok != c.ok {
			t.Errorf("%s: resumeLatency() = %d, %v; want %d, %v", c.name, got, ok, c.want, c.ok)
		}
	}
}
