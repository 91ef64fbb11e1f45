package monitor

import (
	"context"
	"fmt"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/watchdog/device"
)

// BusPort is the alarm source that creates the station bus bridge of a host with a bus_port. So no file of the
// operating system's network configuration is needed.
type BusPort struct{ Host func() config.Host }

// Name implements alarm.Source.
func (BusPort) Name() string { return "bus-port" }

// Read implements alarm.Source.
func (b BusPort) Read(context.Context) ([]api.Alarm, error) {
	h := b.Host()
	if h.BusPort == "" {
		return nil, nil
	}
	if err := bridge.Provide(h.BusBridge, h.BusPort); err != nil {
		return []api.Alarm{api.NewAlarm(api.AlarmBusPortUnusable, api.Subject{Component: h.BusPort}, err.Error())}, nil
	}
	return nil, nil
}

// Softdog is the alarm source that reports a server whose watchdog is the kernel's software watchdog.
type Softdog struct {
	Watchdog config.Watchdog
	Describe func(path string) (device.Description, error)
}

// Name implements alarm.Source.
func (Softdog) Name() string { return "softdog" }

// Read implements alarm.Source.
func (s Softdog) Read(context.Context) ([]api.Alarm, error) {
	if s.Watchdog.Kind != config.WatchdogDevice {
		return nil, nil
	}
	// A missing device raises api.AlarmWatchdogWithheld.
	if d, err := s.Describe(s.Watchdog.Path); err != nil || !d.Software() {
		return nil, nil
	}
	return []api.Alarm{api.NewAlarm(api.AlarmSoftdog, api.Subject{}, fmt.Sprintf(
		"watchdog %s is softdog, which cannot reset this host if its kernel hangs; a guest could then run twice",
		s.Watchdog.Path))}, nil
}
