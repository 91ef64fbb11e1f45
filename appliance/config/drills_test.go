package config

import (
	"testing"
	"time"
)

func TestWindowOpen(t *testing.T) {
	sunday := time.Date(2026, 12, 20, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		window string
		at     time.Duration // since Sunday 00:00
		want   bool
	}{
		{"sun 02:00-04:00", 2 * time.Hour, true},
		{"sun 02:00-04:00", 4 * time.Hour, false},
		{"Sun 02:00-04:00", 27 * time.Hour, false},
		{"daily 02:00-04:00", 27 * time.Hour, true},
		{"sun 23:00-01:00", 23 * time.Hour, true},
		{"sun 23:00-01:00", 24*time.Hour + 30*time.Minute, true},
		{"sun 23:00-01:00", 30 * time.Minute, false}, // Sunday 00:30 belongs to Saturday's window
	} {
		w, err := ParseWindow(c.window)
		if err != nil {
			t.Fatal(err)
		}
		if got := w.Open(sunday.Add(c.at)); got != c.want {
			t.Errorf("%q open %v after Sunday 00:00 = %v; want %v", c.window, c.at, got, c.want)
		}
	}
	for _, text := range []string{"", "sun",
		"sunday 02:00-04:00", "sun 24:00-25:00", "sun 02:60-04:00", "sun 02:00-02:00", "sun 2:00-4:00"} {
		if _, err := ParseWindow(text); err == nil {
			t.Errorf("ParseWindow(%q) = nil; want an error", text)
		}
	}
}
