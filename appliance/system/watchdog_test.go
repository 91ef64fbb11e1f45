package system

import (
	"testing"

	"bumpless/appliance/config"
)

func TestDaemonPets(t *testing.T) {
	for _, c := range []struct {
		name string
		w    config.Watchdog
		want bool // the daemon pets it
	}{
		{"a server", config.Watchdog{Kind: config.WatchdogDevice, Path: "/dev/watchdog"}, true},
		{"the same device by its number", config.Watchdog{Kind: config.WatchdogDevice, Path: "/dev/watchdog0"}, true},
		{"a server with a second device", config.Watchdog{Kind: config.WatchdogDevice, Path: "/dev/watchdog1"}, false},
		{"a witness", config.Watchdog{}, false},
		{"a witness with the watchdog disabled", config.Watchdog{
			Kind: config.WatchdogNone,
			Path: "/dev/watchdog",
		}, false},
	} {
		if got := daemonPets(c.w); got != c.want {
			t.Errorf("%s: petted(%+v) = %v; want %v", c.name, c.w, got, c.want)
		}
	}
}
