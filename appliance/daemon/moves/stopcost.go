package moves

import (
	"math"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/gatewayapi"
)

// learnFrom is the number of recent moves that FixedMs uses to estimate a guest's blackout.
const learnFrom = 5

// FixedMs estimates the part of a guest's blackout that does not depend on its memory pages, in ms. It scales the
// expected time for the guest's devices on a host by the results of the guest's recent moves. For a guest that has
// never moved, it uses the moves of other guests with the same hypervisor.
func (h *Host) FixedMs(name string, at vm.Capabilities) int {
	guests := h.Loop.State().Guests
	sinceMs := guests[name].MeasuredSinceMs(time.Now().UnixMilli())
	devices := at.DevicesMs(h.Instances.Hypervisor.AllSpecs()[name])
	factor, known := gatewayapi.ExpectedStopFactor(h.LastMoves(func(other string) bool { return other == name },
		learnFrom, sinceMs))
	if !known {
		alike := func(other string) bool { return guests[other].Hypervisor == guests[name].Hypervisor }
		factor, _ = gatewayapi.ExpectedStopFactor(h.LastMoves(alike, learnFrom, sinceMs))
	}
	return int(math.Ceil(float64(devices) * factor))
}
