package main

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// print writes the table of results, with the median, minimum and maximum of the measurements.
func print(to io.Writer, rows []Row) {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	line := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	line("\nload\tlink\tbudget, ms\tmethod\tmoved\ttotal, s\tblackout, ms\tstop, ms\tlink, MB\tmigrators CPU, " +
		"s\tcorrupt")
	for _, c := range compare(rows) {
		for _, m := range c.methods {
			line("%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%.1f\t%d",
				c.load, linkName(c.linkBitsPerS, c.rttMs), c.budgetMs, m.method, m.success(),
				m.total.text("%.2f", 1), m.blackout.text("%.0f", 1), m.stop.text("%.0f", 1),
				m.linkBytes.text("%.1f", 1e-6), m.migratorCPU.median, m.corrupt)
		}
	}
	t := count(rows)
	line("\nBumpless: %d overruns in %d switchovers (stop time or blackout); corrupt pages: %d with Bumpless, "+
		"%d with QEMU's methods", t.overruns, t.switchovers, t.corrupt, t.nativeCorrupt)
	_ = w.Flush() // a failed write to the terminal cannot be reported
}

// success returns a text with the number of successful runs and the outcome of the others.
func (s summary) success() string {
	if s.allMoved() {
		return fmt.Sprintf("%d/%d", s.moved, len(s.runs))
	}
	return fmt.Sprintf("%d/%d, %s (%.1f s)", s.moved, len(s.runs), s.outcome(), s.tried.median)
}

// text formats the median, followed by the minimum and maximum if there was more than one run.
func (s spread) text(format string, unit float64) string {
	switch s.n {
	case 0:
		return "-"
	case 1:
		return fmt.Sprintf(format, s.median*unit)
	}
	return fmt.Sprintf(format+" ["+format+"-"+format+"]", s.median*unit, s.min*unit, s.max*unit)
}
