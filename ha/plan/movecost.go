package plan

import (
	"cmp"
	"fmt"
)

// MoveCost is the cost of moving a guest, measured over its recent moves.
type MoveCost struct {
	PauseMs int // blackout as seen on the station bus
	MiB     int // data transferred; 0 if only moves from a standby were measured
	Moves   int // number of moves that these medians are based on; 0 if none was measured
}

// expectedCost returns the expected cost of moving g. Without a measurement it assumes the full budget and all memory.
func (g *Guest) expectedCost() MoveCost {
	if c := g.Cost; c.Moves > 0 {
		c.MiB = cmp.Or(c.MiB, g.MemoryMiB)
		return c
	}
	return MoveCost{PauseMs: g.BudgetMs, MiB: g.MemoryMiB}
}

// prediction describes the expected cost of moving g to an operator.
func (g *Guest) prediction() string {
	if c := g.Cost; c.Moves > 0 && c.MiB == 0 {
		return fmt.Sprintf("a move causes a blackout of about %d ms (median of the last %d)", c.PauseMs, c.Moves)
	} else if c.Moves > 0 {
		return fmt.Sprintf("a move causes a blackout of about %d ms and sends %d MiB (median of the last %d)",
			c.PauseMs, c.MiB, c.Moves)
	}
	unbounded := ""
	if g.Hypervisor == "xen" {
		unbounded = ", plus the time that xl needs to resume the guest"
	}
	return fmt.Sprintf("a move causes a blackout of at most %d ms%s; none was measured yet", g.BudgetMs, unbounded)
}
