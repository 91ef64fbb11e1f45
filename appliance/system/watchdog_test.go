package system

import (
	"testing"

	"bumpless/appliance/config"
)

func TestTheWatchdogThatNoDaemonPetsIsPettedByTheAppliance(t *testing.T) {
	for _, c := range []struct {
		name string
		w    config.Watchdog
		want bool // the daemon pets it
	}{
		{"a server", config.Watchdog{Kind: config.WatchdogDevice, Path: "/dev/watchdog"}, true},
		{"the same device by its number", config.Watchdog{Kind: config.WatchdogDevice, Path: "/dev/watchdog0"}, true},
		{"a server with a second device", config.Watchdog{Kind: config.WatchdogDevice, Path: "/dev/watchdog1"}, false},
		{"a witness", config.Watchdog{}, false},
		{"a witness that says so", config.Watchdog{Kind: config.WatchdogNone, Path: "/dev/watchdog"}, false},
	} {
		if got := petted(c.w); got != c.want {
			t.Errorf("%s: petted(%+v) = %v; want %v", c.name, c.w, got, c.want)
		}
	}
}
