package pki

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestCheckValidityReportsExpiry(t *testing.T) {
	file := filepath.Join(site(t), "host-a.crt")
	now := time.Now()
	for _, tt := range []struct {
		what  string
		at    time.Time
		state Validity
		want  string
	}{
		{"new", now, Valid, ""},
		{"a year before expiry", now.AddDate(leafYears-1, 0, 0), Valid, ""},
		{"a month before expiry", now.AddDate(leafYears, -1, 0), ExpiresSoon, "expires on"},
		{"after expiry", now.AddDate(leafYears, 0, 1), Expired, "expired on"},
		{"after a GPS week rollover", now.AddDate(0, 0, -1024*7), NotYetValid, "clock is before"},
	} {
		state, got := CheckValidity(tt.at, file)
		if state != tt.state || (tt.want == "") != (got == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: CheckValidity() = %v, %q; want %v, %q", tt.what, state, got, tt.state, tt.want)
		}
	}
	if got, _ := CheckValidity(now, filepath.Join(t.TempDir(), "host-a.crt")); got != Unreadable {
		t.Errorf("without a file: CheckValidity() = %v; want Unreadable", got)
	}
}
