package monitor

import (
	"context"
	"log/slog"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/bridge"
)

// Bridges keeps the ports of this host's guests attached to their Linux network bridges, and raises alarms about the
// bridges.
type Bridges struct {
	names  func() []string
	bus    func() string
	guests func(bridge string) []bridge.Guest
	alarms *alarm.Registry
	log    *slog.Logger
}

// NewBridges returns a Bridges. names returns the bridges that are in use, bus the bridge to the station bus,
// and guests the ports that belong on a bridge. Their results may change at any time.
func NewBridges(names func() []string, bus func() string, guests func(bridge string) []bridge.Guest,
	alarms *alarm.Registry, log *slog.Logger) *Bridges {
	return &Bridges{names: names, bus: bus, guests: guests, alarms: alarms, log: log}
}

// bridgesInterval is the time between two checks for new bridges.
const bridgesInterval = time.Second

// Keep reattaches the ports of guests that have been detached from their network bridge, until ctx ends.
func (b *Bridges) Keep(ctx context.Context) error {
	service.ForEach(ctx, bridgesInterval, b.names, func(ctx context.Context, name string) {
		report := func(problems []bridge.Problem) { b.reportBridge(name, problems) }
		defer report(nil)
		k := bridge.Keeper{
			Bridge: name,
			Guests: func() []bridge.Guest { return b.guests(name) },
			Report: report,
			Log:    b.log,
		}
		k.Run(ctx)
	})
	return nil
}

// Listen checks that the frames of the guests reach the station bus, until ctx ends.
func (b *Bridges) Listen(ctx context.Context) error {
	service.ForEach(ctx, bridgesInterval, func() []string { return []string{b.bus()} },
		func(ctx context.Context, name string) {
			defer b.reportMissingFrames(nil)
			h := bridge.ReachabilityMonitor{
				Bridge: name,
				Guests: func() []bridge.Guest { return b.guests(name) },
				Report: b.reportMissingFrames,
				Log:    b.log,
			}
			h.Run(ctx)
		})
	return nil
}

// bridgeAlarms maps the severity of a network bridge's problem to the alarm to raise.
var bridgeAlarms = map[bridge.Severity]api.AlarmKind{
	bridge.Notice:   api.AlarmBridgeNotChecked,
	bridge.Warning:  api.AlarmBridgeLosesFrames,
	bridge.Delays:   api.AlarmBridgeDelays,
	bridge.Silences: api.AlarmBridgeDisconnected,
}

func (b *Bridges) reportBridge(name string, problems []bridge.Problem) {
	var alarms []api.Alarm
	for _, p := range problems {
		text := p.String()
		// The alarm about the bridge hides the separate alarms about the affected guests, so its text must name those
		// guests.
		if p.Severity == bridge.Silences {
			for _, g := range b.guests(name) {
				text += "; guest " + g.Name + " is cut off"
			}
		}
		alarms = append(alarms, api.NewAlarm(bridgeAlarms[p.Severity], api.Subject{Component: name}, text))
	}
	b.alarms.Set("bridge "+name, alarms...)
}

func (b *Bridges) reportMissingFrames(byGuest map[string]bridge.Problem) {
	var alarms []api.Alarm
	for guest, p := range byGuest {
		alarms = append(alarms, api.NewAlarm(api.AlarmGuestNotOnBus, api.Subject{Guest: guest}, p.String()))
	}
	b.alarms.Set("guests on the station bus", alarms...)
}
