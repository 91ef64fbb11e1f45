package main

import (
	"fmt"

	"bumpless/migrate/migratorapi"
)

// Row is the result of one move, and an element of out/move-faults/faults.json.
type Row struct {
	N     int    `json:"n"` // from 1
	Seed  uint64 `json:"seed"`
	Fault string `json:"fault"` // "none" for a plain switchover
	Phase string `json:"phase,omitempty"`
	// Injected is true if the move reached the phase chosen for its fault, and the fault was injected. A move that
	// ended earlier (refused or rolled back) counts as having no fault.
	Injected bool   `json:"struck"`
	From     string `json:"from"`
	// Outcome is the result that the source migrator reported, or "no-word" if it died without one.
	Outcome   string `json:"outcome"`
	Reason    string `json:"reason,omitempty"`
	Committed bool   `json:"committed"` // the source recorded that it had given up the guest
	// Unanswered is true if the source handed the guest over (COMMIT) but got no confirmation (RUNNING) from the
	// destination. The cluster state then decides where the guest runs. Only such a move, and only with a link fault,
	// may exceed the downtime budget.
	Unanswered bool   `json:"unanswered,omitempty"`
	RunsAt     string `json:"runs_at"` // source or destination: where the guest is afterwards
	// StopMs is the time from the stop command until the guest ran again, as reported by the source's migrator. It is 0
	// if that process never stopped the guest, died, or does not know where the guest runs.
	StopMs float64 `json:"stop_ms"`
	// QEMUStopMs is the time from the source QEMU's STOP event to the first RESUME event of either QEMU.
	QEMUStopMs float64 `json:"qemu_stop_ms"`
	// BlackoutMs is the largest gap between two of the guest's frames on the bus, minus their normal period. It is
	// observed until one second after the guest resumed.
	BlackoutMs float64 `json:"blackout_ms"`
	BudgetMs   int     `json:"budget_ms"`
	// HeldMs is the part of the stop time that was spent on injecting the fault.
	HeldMs       float64 `json:"held_ms,omitempty"`
	CorruptPages uint64  `json:"corrupt_pages"`
	// CorruptBlocks is the number of corrupt blocks that the guest found on its disk.
	CorruptBlocks uint64 `json:"corrupt_blocks"`
	// Instances is the maximum number of instances that ran at the same time, according to QMP and the bus.
	Instances int `json:"copies"`
	// LockedAt is the host whose instance is the only holder of the disk lock. It is "" if the disk is not locked, and
	// "others" if any other process holds a lock.
	LockedAt string `json:"locked_at"`
	// Exception explains why this move was allowed to exceed the downtime budget.
	Exception  string                 `json:"exception,omitempty"`
	Violations []string               `json:"violations,omitempty"`
	Parts      *migratorapi.StopParts `json:"parts,omitempty"`
	Load       string                 `json:"load,omitempty"` // /proc/loadavg
}

// noResult is the outcome of a move whose source migrator died.
const noResult = "no-word"

// line returns a one-line summary of the switchover.
func (r Row) line() string {
	what := r.Fault
	if r.Fault != plain {
		what += " in " + r.Phase
		if !r.Injected {
			what += " (not reached)"
		}
	}
	s := fmt.Sprintf("%-44s %-11s runs at %-11s stop %4.0f ms, QEMU's %4.0f ms, blackout %4.0f ms of %d; "+
		"instances %d, locked at %s, corrupt %d", what, r.Outcome, r.RunsAt,
		r.StopMs, r.QEMUStopMs, r.BlackoutMs, r.BudgetMs, r.Instances, r.LockedAt, r.CorruptPages+r.CorruptBlocks)
	for _, v := range r.Violations {
		s += "; VIOLATION: " + v
	}
	if r.Exception != "" {
		s += "; exception: " + r.Exception
	}
	if r.Reason != "" {
		s += ": " + r.Reason
	}
	return s
}
