//go:build linux

package cli

import (
	"fmt"
	"io"
	"strings"

	"bumpless/appliance/cli/doctor"
)

// severityLabels maps each severity to its label in the report's first column.
var severityLabels = map[doctor.Severity]string{
	doctor.Critical:   "CRITICAL",
	doctor.Warning:    "warning",
	doctor.NotChecked: "not checked",
	doctor.OK:         "ok",
}

// PrintReport prints a doctor report: the count for each severity, then each finding.
func PrintReport(w io.Writer, r doctor.Report) {
	var counts []string
	for _, s := range []doctor.Severity{doctor.Critical, doctor.Warning, doctor.NotChecked, doctor.OK} {
		counts = append(counts, fmt.Sprintf("%s %d", severityLabels[s], r.Count(s)))
	}
	fmt.Fprintf(w, "%s of %s: %s\n\n", r.Host, r.Site, strings.Join(counts, ", "))
	for _, f := range r.Findings {
		fmt.Fprintf(w, "%-13s  %s: %s\n", severityLabels[f.Severity], f.Check, f.Summary)
		if f.Impact != "" {
			fmt.Fprintf(w, "%-13s  why: %s\n", "", f.Impact)
		}
		if f.Remedy != "" {
			fmt.Fprintf(w, "%-13s  do:  %s\n", "", f.Remedy)
		}
	}
}
