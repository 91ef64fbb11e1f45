package clock

import (
	"slices"
	"testing"
	"time"
)

func TestBackoff(t *testing.T) {
	b := Backoff{Min: 2, Max: 7}
	for range 2 {
		got, want := []time.Duration{b.Next(), b.Next(), b.Next(), b.Next()}, []time.Duration{2, 4, 7, 7}
		if !slices.Equal(got, want) {
			t.Errorf("Next() = %v; want %v", got, want)
		}
		b.Reset()
	}
}
