package api

import (
	"bumpless/appliance/evidence/trail"
	"bumpless/ha/plan"
)

// History summarises past events for monitoring systems. Its counters start at 0 when the daemon starts.
type History struct {
	// Guests has an entry for each guest of which the host has a record, by name.
	Guests map[string]GuestHistory `json:"guests"`
	// Drills has an entry for each kind of drill of which the host has a record.
	Drills map[string]DrillHistory `json:"drills"`
	// LeaderChanges counts how often the views have shown another Raft leader than before.
	LeaderChanges uint64 `json:"leader_changes"`
	// Refusals counts the logins, connections and requests that this host has refused.
	Refusals map[trail.Category]uint64 `json:"refusals"`
}

// GuestHistory summarises the records of one guest, whichever host has written them.
type GuestHistory struct {
	// Moves counts the moves by their outcome. OverBudget counts the moves whose blackout exceeded the budget.
	Moves      map[plan.Outcome]uint64 `json:"moves"`
	OverBudget uint64                  `json:"over_budget"`
	// Failovers counts the restarts after the guest's instance was lost.
	Failovers uint64 `json:"failovers"`
	// LastMove is the newest move that has stopped the guest, even if it was before the daemon's start.
	LastMove *PastMove `json:"last_move,omitempty"`
}

// PastMove is the result of a move.
type PastMove struct {
	EndedMs int64 `json:"ended_ms"` // wall clock, since 1970
	// BlackoutMs is null if no host could measure the blackout on the station bus.
	BlackoutMs *float64 `json:"blackout_ms"`
	// BudgetMs is the guest's downtime budget at the time of the move.
	BudgetMs float64 `json:"budget_ms"`
}

// DrillHistory states when drills of one kind have ended, in milliseconds since 1970.
type DrillHistory struct {
	LastMs int64 `json:"last_ms"`
	// LastPassedMs is 0 if no drill of the kind has passed.
	LastPassedMs int64 `json:"last_passed_ms"`
}

// CertificateExpiry states when a certificate on which the host depends expires.
type CertificateExpiry struct {
	// Use is host or authority.
	Use  string `json:"use"`
	AtMs int64  `json:"at_ms"` // wall clock, since 1970
}
