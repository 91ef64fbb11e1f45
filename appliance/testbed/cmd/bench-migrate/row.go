package main

import (
	"slices"

	"bumpless/appliance/testbed/rows"
	"bumpless/migrate/migratorapi"
)

// Row is the result of one measured migration, and an element of out/bench/migrate.json.
type Row struct {
	Load         string  `json:"load"`
	LinkBitsPerS int64   `json:"link_bits_per_s"` // 0: not shaped
	RTTMs        float64 `json:"rtt_ms"`          // round-trip time that the link adds
	Method       string  `json:"method"`          // qemu-…, or the name of a Bumpless policy
	Run          int     `json:"run"`
	// Outcome is moved, not-converged (QEMU, after a minute) or failed. For Bumpless it can also be refused,
	// rolled-back or in-doubt.
	Outcome string `json:"outcome"`
	Reason  string `json:"reason,omitempty"`
	// PreparationS is the time before the migration request. It covers starting the destination instance, allocating
	// its memory and, for Bumpless, starting both migrators.
	PreparationS float64 `json:"preparation_s"`
	// TotalS is the time from the migration request until the guest runs again on either host.
	TotalS float64 `json:"total_s"`
	// BlackoutMs is the largest gap between two of the guest's frames on the station bus, minus their normal period. It
	// is observed from the request until one second after the guest has arrived.
	BlackoutMs float64 `json:"blackout_ms"`
	StopMs     float64 `json:"stop_ms"` // from QEMU's STOP event to its RESUME event
	BudgetMs   int     `json:"budget_ms"`
	// LinkBytes counts complete frames in both directions at the hosts' ports.
	LinkBytes    int64   `json:"link_bytes"`
	MigratorCPUS float64 `json:"migrator_cpu_s"` // sum of both migrators
	CorruptPages uint64  `json:"corrupt_pages"`  // found by the guest after the move
	// The remaining fields are set only for moves by Bumpless. They give the duration of the first pass over the
	// guest's memory (in which each page is sent or postponed), the number of passes, and the parts of the time for
	// which the guest was stopped.
	FirstPassS float64                `json:"first_pass_s,omitempty"`
	Passes     uint32                 `json:"passes,omitempty"`
	Parts      *migratorapi.StopParts `json:"parts,omitempty"`
}

// Outcomes of QEMU's built-in migrations. Package migrator defines the outcomes of Bumpless moves.
const (
	moved        = "moved"
	notConverged = "not-converged"
	failed       = "failed"
)

func (r Row) is(t trial) bool {
	return r.Load == t.load.name && r.LinkBitsPerS == t.cable.bitsPerS && r.RTTMs == float64(t.cable.rttMs) &&
		r.BudgetMs == t.budgetMs && r.Method == t.method && r.Run == t.run
}

// results holds the rows of a benchmark and saves them after every run.
type results struct{ *rows.File[Row] }

func openResults(dir string, resume bool) (results, error) {
	f, err := rows.Open[Row](dir, "migrate.json", resume)
	return results{f}, err
}

func (r results) has(t trial) bool {
	return slices.ContainsFunc(r.Rows, func(row Row) bool { return row.is(t) })
}
