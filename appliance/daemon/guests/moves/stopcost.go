package moves

import (
	"math"
	"slices"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/migratorapi"
)

// learnFrom is the number of recent moves that FixedMs uses to estimate a guest's blackout.
const learnFrom = 5

// slowStopHolds is how long an inflated estimate of the stop counts in full after the last measured move.
const slowStopHolds = 10 * time.Minute

// FixedMs estimates the part of a guest's blackout that does not depend on its memory pages, in ms. It scales the
// expected time for the guest's devices on a host by the results of the guest's recent moves. For a guest that has
// never moved, it uses the moves of other guests with the same hypervisor.
//
// An estimate that takes more than half of the slack may bar every move, and only a move would correct it. So it is
// lowered once no move has been measured for a while. If it was right, the next move is rolled back within the budget.
func (h *Host) FixedMs(name string, at vm.Capabilities) int {
	guests := h.Loop.State().Guests
	sinceMs := guests[name].MeasuredSinceMs(time.Now().UnixMilli())
	devices := at.DevicesMs(h.Instances.Hypervisor.AllSpecs()[name])
	of := func(other string) bool { return other == name }
	factor, known := migratorapi.ExpectedStopFactor(h.LastMoves(of, learnFrom, sinceMs))
	if !known {
		of = func(other string) bool { return guests[other].Hypervisor == guests[name].Hypervisor }
		factor, _ = migratorapi.ExpectedStopFactor(h.LastMoves(of, learnFrom, sinceMs))
	}
	ms, slack := int(math.Ceil(float64(devices)*factor)), h.slackMs(name, devices)
	measured := func(r migratorapi.Result) bool { return r.StopFactor() > 0 }
	if slack <= 0 || ms <= devices+slack/2 ||
		slices.ContainsFunc(h.LastMoves(of, learnFrom, time.Now().Add(-slowStopHolds).UnixMilli()), measured) {
		return ms
	}
	return devices + slack/4
}

// slackMs returns the part of the guest's budget that remains after the margin and the nominal time for its devices.
func (h *Host) slackMs(guest string, devicesMs int) int {
	return h.Loop.State().Guests[guest].BudgetMs - h.Config.Current().Move.MarginMs - devicesMs
}

// ResumeLatencyMs returns the part of the guest's budget that is reserved for the time from its resume on this host to
// its first frame. Unlike FixedMs, an inflated value is not lowered, because a slow resume cannot be rolled back.
func (h *Host) ResumeLatencyMs(guest string) int {
	return h.ResumeLatencies.Keep(guest, h.Config.Current().Move.ResumeLatencyMs,
		h.Loop.State().Guests[guest].MeasuredSinceMs(time.Now().UnixMilli()))
}
