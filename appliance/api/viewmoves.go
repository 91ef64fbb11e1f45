package api

import (
	"bumpless/ha/plan"
)

// MaxRecentMoves is the number of finished moves in a View.
const MaxRecentMoves = 20

// MoveStatus describes a move that is in progress or has finished.
type MoveStatus struct {
	ID       string     `json:"id"`
	Guest    string     `json:"guest"`
	From     string     `json:"from"`
	To       string     `json:"to"`
	BudgetMs int        `json:"budget_ms"`
	Cause    plan.Cause `json:"cause"`
	By       string     `json:"by"`
	Reason   string     `json:"reason,omitempty"`
	// Outcome is "" while the move is in progress. Late is true if the guest's blackout has exceeded its budget, because
	// the move was in doubt.
	Outcome       plan.Outcome `json:"outcome,omitempty"`
	OutcomeReason string       `json:"outcome_reason,omitempty"`
	Late          bool         `json:"late,omitempty"`
}

// MaintenanceStatus describes a host that is being drained or is out of service.
type MaintenanceStatus struct {
	Host string `json:"host"`
	// By is the user who has requested the drain.
	By string `json:"by"`
	// CanSwitchOff is true if the host runs no guest, the other hosts keep the quorum, and no replica is pending.
	CanSwitchOff bool `json:"can_switch_off"`
	// Caution states why the host must not be switched off yet, or what must not happen while it is off.
	Caution string `json:"caution,omitempty"`
}

// DrainPlan predicts a drain.
type DrainPlan struct {
	Guests []DrainedGuest `json:"guests"`
	// Disks describes what happens to the disks and replicas on the host.
	Disks []string `json:"disks,omitempty"`
	// IfLost lists the servers that the site could not lose after the drain. It includes the drained server if a guest
	// stays there.
	IfLost []plan.Loss `json:"if_lost,omitempty"`
}

// DrainedGuest states what a drain does with one guest.
type DrainedGuest struct {
	Guest string `json:"guest"`
	// To is "" if the guest cannot move.
	To     string `json:"to,omitempty"`
	Reason string `json:"reason"`
}
