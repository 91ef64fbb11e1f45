package main

import (
	"slices"

	"bumpless/appliance/testbed/rows"
	"bumpless/migrate/gatewayapi"
)

// Row is one run, and an element of out/bench/migrate.json.
type Row struct {
	Load         string  `json:"load"`
	LinkBitsPerS int64   `json:"link_bits_per_s"` // 0: not shaped
	RTTMs        float64 `json:"rtt_ms"`          // that the link adds
	Method       string  `json:"method"`          // qemu-…, or the name of a policy of ours
	Run          int     `json:"run"`
	// Outcome is moved, not-converged (QEMU, after a minute), failed; of ours
	// also refused, rolled-back, in-doubt.
	Outcome string `json:"outcome"`
	Reason  string `json:"reason,omitempty"`
	// PreparationS is what came before the order: the destination's copy is started, and
	// its memory taken; of ours, both gateways too.
	PreparationS float64 `json:"preparation_s"`
	// TotalS is from the order to migrate to the guest running on, there or here.
	TotalS float64 `json:"total_s"`
	// BlackoutMs is the observer's: the largest gap between two of the guest's
	// frames, less their period, from the order until a second after the guest
	// came over.
	BlackoutMs float64 `json:"blackout_ms"`
	StopMs     float64 `json:"stop_ms"` // the hypervisor's: from STOP to RESUME
	BudgetMs   int     `json:"budget_ms"`
	// LinkBytes both ways, counted at the hosts' ports: frames whole.
	LinkBytes    int64   `json:"link_bytes"`
	GatewayCPUS  float64 `json:"gateway_cpu_s"` // of both gateways
	CorruptPages uint64  `json:"corrupt_pages"` // as the guest found them afterwards
	// Of ours only: how long it took until every page had been sent once, or was held,
	// how many passes there were, and where the pause went.
	FirstPassS float64               `json:"first_pass_s,omitempty"`
	Passes     uint32                `json:"passes,omitempty"`
	Parts      *gatewayapi.StopParts `json:"parts,omitempty"`
}

// outcomes of QEMU's own migrations; ours are those of package gateway.
const (
	moved        = "moved"
	notConverged = "not-converged"
	failed       = "failed"
)

func (r Row) is(t trial) bool {
	return r.Load == t.load.name && r.LinkBitsPerS == t.cable.bitsPerS && r.RTTMs == float64(t.cable.rttMs) && r.BudgetMs == t.budgetMs && r.Method == t.method && r.Run == t.run
}

// results are the rows of a bench, on disk after every run.
type results struct{ *rows.File[Row] }

func openResults(dir string, resume bool) (results, error) {
	f, err := rows.Open[Row](dir, "migrate.json", resume)
	return results{f}, err
}

func (r results) has(t trial) bool {
	return slices.ContainsFunc(r.Rows, func(row Row) bool { return row.is(t) })
}
