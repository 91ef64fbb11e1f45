package monitor

import (
	"context"
	"log/slog"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/host/bridge"
)

// StationBus is how this host's guests reach the station bus.
type StationBus struct {
	Bridge string
	Guests func() []bridge.Guest // the copies of this host
	Alarms *alarm.Registry
	Log    *slog.Logger
}

// Keep guests on the bridge, and say what is wrong with it.
func (b StationBus) Keep(ctx context.Context) {
	k := bridge.Keeper{Bridge: b.Bridge, Guests: b.Guests, Report: b.reportBridge, Log: b.Log}
	k.Run(ctx)
}

// Listen whether guests are, behind the bridge.
func (b StationBus) Listen(ctx context.Context) {
	h := bridge.Hearing{Bridge: b.Bridge, Guests: b.Guests, Report: b.reportUnheard, Log: b.Log}
	h.Run(ctx)
}

// KeepBridge keeps the ports of guests on the bridge of another network, and say what is wrong with it.
func KeepBridge(ctx context.Context, name string, guests func() []bridge.Guest, alarms *alarm.Registry, log *slog.Logger) {
	b := StationBus{Bridge: name, Alarms: alarms}
	k := bridge.Keeper{Bridge: name, Guests: guests, Report: b.reportBridge, Log: log}
	k.Run(ctx)
}

// bridgeAlarms maps severities to alarms. Notices are shown by `bumpless doctor` only.
var bridgeAlarms = map[bridge.Severity]api.AlarmID{
	bridge.Warning:  api.AlarmBridgeLosesFrames,
	bridge.Delays:   api.AlarmBridgeDelays,
	bridge.Silences: api.AlarmBridgeSilences,
}

func (b StationBus) reportBridge(problems []bridge.Problem) {
	var alarms []api.Alarm
	for _, p := range problems {
		if id, isAlarm := bridgeAlarms[p.Severity]; isAlarm {
			alarms = append(alarms, api.NewAlarm(id, api.Subject{Component: b.Bridge}, p.String()))
		}
	}
	b.Alarms.Set("bridge "+b.Bridge, alarms...)
}

func (b StationBus) reportUnheard(byGuest map[string]bridge.Problem) {
	var alarms []api.Alarm
	for guest, p := range byGuest {
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestNotHeard, api.Subject{Guest: guest}, p.String()))
	}
	b.Alarms.Set("guests on the station bus", alarms...)
}
