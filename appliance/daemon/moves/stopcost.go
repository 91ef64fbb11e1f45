package moves

import (
	"math"

	"bumpless/appliance/vm"
	"bumpless/migrate/gatewayapi"
)

// learnFrom so many of a guest's last moves.
const learnFrom = 5

// FixedMs of a guest's stop, beside its pages: what its devices are expected to take at a host, by
// its last moves between any hosts. Of a guest that was never moved the moves of others under the
// same hypervisor tell how quick these hosts are.
func (h *Host) FixedMs(name string, at vm.Capabilities) int {
	guests := h.Loop.State().Guests
	devices := at.DevicesMs(h.Copies.Hypervisor.AllSpecs()[name])
	factor, known := gatewayapi.ExpectedStopFactor(h.LastMoves(func(other string) bool { return other == name }, learnFrom))
	if !known {
		alike := func(other string) bool { return guests[other].Hypervisor == guests[name].Hypervisor }
		factor, _ = gatewayapi.ExpectedStopFactor(h.LastMoves(alike, learnFrom))
	}
	return int(math.Ceil(float64(devices) * factor))
}
