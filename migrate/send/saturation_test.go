package send

import (
	"testing"
	"time"
)

// The link counts as the bottleneck while most batches in each measurement find it still busy. The recorded start time
// comes from the first measurement in the unbroken series.
func TestSaturation(t *testing.T) {
	for _, c := range []struct {
		name    string
		behind  []int // for each window, the batches that found the link busy
		windows int   // expected length of the saturated run; 0 if not saturated
	}{
		{"no window is over", nil, 0},
		{"never", []int{0, 0}, 0},
		{"its first batches find room", []int{16, 32, 32}, 2},
		{"always", []int{32, 26, 32}, 3},
		{"too few of them", []int{32, 25}, 0},
		{"a burst that is over", []int{32, 32, 32, 0}, 0},
		{"and another", []int{32, 0, 32}, 1},
	} {
		var b saturation
		at := time.Unix(1000, 0)
		for _, behind := range c.behind {
			for i := range saturationWindow {
				b.add(i < behind, at)
				at = at.Add(time.Millisecond)
			}
		}
		windows := 0
		if !b.since.IsZero() {
			windows = int(at.Sub(b.since) / (saturationWindow * time.Millisecond))
		}
		if windows != c.windows || b.known != (len(c.behind) > 0) {
			t.Errorf("%s: busy for %d windows, known: %v; want %d", c.name, windows, b.known, c.windows)
		}
	}
}
