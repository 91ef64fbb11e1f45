package data

import (
	"testing"
	"time"
)

func TestTimestampRoundTrip(t *testing.T) {
	for _, ns := range []int64{0, 1, 59, 60, 500_000_000, 999_999_999} {
		want := time.Unix(1700000000, ns)
		if d := want.Sub(At(want, 0).Time()); d < 0 || d > 60*time.Nanosecond {
			t.Errorf("At(%d ns).Time() is off by %v", ns, d)
		}
	}
	for _, fraction := range []uint32{0, 1, 1 << 23, 1<<24 - 1} {
		ts := Timestamp{Seconds: 5, Fraction: fraction}
		if got := At(ts.Time(), 0); got != ts {
			t.Errorf("At(%+v.Time()) = %+v", ts, got)
		}
	}
}
