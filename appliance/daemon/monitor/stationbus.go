package monitor

import (
	"context"
	"log/slog"

	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/host/bridge"
)

// StationBus is how this host's guests reach the station bus.
type StationBus struct {
	Bridge   string
	Guests   func() []bridge.Guest // the copies of this host
	Warnings *alarm.Warnings
	Log      *slog.Logger
}

// Keep guests on the bridge, and say what is wrong with it.
func (b StationBus) Keep(ctx context.Context) {
	k := bridge.Keeper{Bridge: b.Bridge, Guests: b.Guests, Report: b.warn("station bus bridge"), Log: b.Log}
	k.Run(ctx)
}

// Listen whether guests are, behind the bridge.
func (b StationBus) Listen(ctx context.Context) {
	h := bridge.Hearing{Bridge: b.Bridge, Guests: b.Guests, Report: b.warn("guests on the station bus"), Log: b.Log}
	h.Run(ctx)
}

// KeepBridge keeps the ports of guests on the bridge of another network, and say what is wrong with it.
func KeepBridge(ctx context.Context, name string, guests func() []bridge.Guest, warnings *alarm.Warnings, log *slog.Logger) {
	b := StationBus{Warnings: warnings}
	k := bridge.Keeper{Bridge: name, Guests: guests, Report: b.warn("bridge " + name), Log: log}
	k.Run(ctx)
}

// warn of all but notices, which `bumpless doctor` has.
func (b StationBus) warn(source string) func([]bridge.Problem) {
	return func(problems []bridge.Problem) {
		var texts []string
		for _, p := range problems {
			if p.Severity > bridge.Notice {
				texts = append(texts, p.String())
			}
		}
		b.Warnings.Set(source, texts...)
	}
}
