package main

import (
	"bumpless/appliance/testbed/observer"
	"testing"
	"time"
)

func TestOnlyABootEndsItsSilenceWithEitherStream(t *testing.T) {
	frame := func(ms int64, boot uint32) (s observer.Sighting) {
		s.At, s.Report.BootID = time.UnixMilli(ms), boot
		return s
	}
	for boot, want := range map[uint32]time.Duration{1: 9000 * time.Millisecond, 2: 8700 * time.Millisecond} {
		c := capture{
			reports: map[string]observer.Sightings{"main1": {frame(1000, 1), frame(10_000, boot)}},
			trips:   map[string]observer.Sightings{"main1": {frame(1010, 0), frame(9700, 0)}},
		}
		if got := c.silenceEnding("main1", period{time.UnixMilli(0), time.UnixMilli(20_000)}).length(); got != want {
			t.Errorf("silenceEnding() from boot 1 to boot %d lasts %v; want %v", boot, got, want)
		}
	}
}
