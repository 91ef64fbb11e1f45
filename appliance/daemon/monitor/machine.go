package monitor

import (
	"context"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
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
