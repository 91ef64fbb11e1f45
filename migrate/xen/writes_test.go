package xen

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCountsInFlightWrites(t *testing.T) {
	for text, want := range map[string]int{
		"       0        0\n": 0,
		"       7        0\n": 0,
		"       1       12\n": 12,
		"":                    -1,
		"5\n":                 -1,
		"none at all":         -1,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "inflight"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		got, err := writesIn(dir)
		if want < 0 && err == nil || want >= 0 && (err != nil || got != want) {
			t.Errorf("writesIn(%q) = %d, %v; want %d, or an error for -1", text, got, err, want)
		}
	}
}

// A disk that has been removed must not block the guest's shutdown.
func TestMissingDeviceHasNoWrites(t *testing.T) {
	if writing, err := Writing([]string{filepath.Join(t.TempDir(), "gone")}); writing || err != nil {
		t.Errorf("Writing() = %v, %v; want false", writing, err)
	}
}
