package main

import (
	"fmt"
	"strings"
)

// stopMs returns how long the guest was stopped, in ms. The migrator and QEMU each report this time, and
// stopMs takes the longer one.
func (r Row) stopMs() float64 { return max(r.StopMs, r.QEMUStopMs) }

// overrun reports whether the stop time or the blackout exceeded the budget. The blackout counts too, because the
// guest's subscribers do not care why its frames are missing.
func (r Row) overrun() bool { return max(r.stopMs(), r.BlackoutMs) > float64(r.BudgetMs) }

// evaluate checks the result of one move against the guarantees that Bumpless gives, and records any violations in r.
func (r *Row) evaluate() {
	broken := func(format string, a ...any) { r.Violations = append(r.Violations, fmt.Sprintf(format, a...)) }
	if r.Instances != 1 {
		broken("%d instances ran at the same time", r.Instances)
	}
	if r.CorruptPages > 0 || r.CorruptBlocks > 0 {
		broken("%d pages and %d blocks are corrupt", r.CorruptPages, r.CorruptBlocks)
	}
	at := r.From
	if r.RunsAt == destination {
		at = other(r.From)
	}
	if r.LockedAt != at {
		broken("the disk is locked at %q, the guest runs on %s", r.LockedAt, at)
	}
	if r.overrun() {
		why := fmt.Sprintf("stopped for %.0f ms, blackout of %.0f ms, the budget is %d ms",
			r.stopMs(), r.BlackoutMs, r.BudgetMs)
		if r.Unanswered && r.Injected && strings.HasPrefix(r.Fault, linkFaultPrefix) {
			r.Exception = "COMMIT was sent and no RUNNING came back: " + why
		} else {
			broken("%s", why)
		}
	}
}
