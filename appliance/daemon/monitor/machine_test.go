package monitor

import (
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/watchdog/device"
)

func TestSoftdogRaisesAnAlarm(t *testing.T) {
	for identity, want := range map[string]int{"Software Watchdog": 1, "iTCO_wdt": 0} {
		got, err := Softdog{
			Watchdog: config.Watchdog{Kind: config.WatchdogDevice, Path: "/dev/watchdog"},
			Describe: func(string) (device.Description, error) { return device.Description{Identity: identity}, nil },
		}.Read(t.Context())
		if err != nil || len(got) != want || want > 0 && got[0].ID != api.AlarmSoftdog {
			t.Errorf("%s: Read() = %v, %v; want %d alarms", identity, got, err, want)
		}
	}
}
