package latency

import (
	"errors"
	"testing"
	"time"
)

func TestEachCPUIsMeasured(t *testing.T) {
	list := Measure(t.Context(), []int{0, 4095}, 200*time.Millisecond)
	if c := list[0]; c.CPU != 0 || c.Error != "" || c.Samples == 0 || c.MaxUs < c.MedianUs {
		t.Errorf("CPU 0 = %+v; want samples and no error (as root)", c)
	}
	if c := list[1]; c.CPU != 4095 || c.Error == "" || c.Samples != 0 {
		t.Errorf("a CPU that is not there = %+v; want an error", c)
	}
}

func TestSummaryKeepsTheMaximum(t *testing.T) {
	var h histogram
	for range 1999 {
		h.add(7 * time.Microsecond)
	}
	h.add(time.Second)
	if got, want := h.summary(3, nil), (CPU{
		CPU:      3,
		Samples:  2000,
		MedianUs: 7,
		P999Us:   7,
		MaxUs:    1_000_000,
	}); got != want {
		t.Errorf("summary() = %+v; want %+v", got, want)
	}
	if got := h.summary(3, errors.New("not permitted")); got != (CPU{CPU: 3, Error: "not permitted"}) {
		t.Errorf("summary() after an error = %+v", got)
	}
}
