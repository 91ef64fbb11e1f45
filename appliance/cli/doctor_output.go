package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
)

// severityLabels maps each severity to its label in the report's first column.
var severityLabels = map[api.Severity]string{
	api.SeverityCritical:   "CRITICAL",
	api.SeverityWarning:    "warning",
	api.SeverityNotChecked: "not checked",
	api.SeverityOK:         "ok",
}

// PrintReport prints a doctor report: the count for each severity, then each finding.
func PrintReport(w io.Writer, r api.DoctorReport) { printFindings(w, r, "") }

// printFindings is like PrintReport, but leaves out the findings with the severity omit.
func printFindings(w io.Writer, r api.DoctorReport, omit api.Severity) {
	var counts []string
	for _, s := range []api.Severity{
		api.SeverityCritical, api.SeverityWarning, api.SeverityNotChecked, api.SeverityOK,
	} {
		counts = append(counts, fmt.Sprintf("%s %d", severityLabels[s], r.Count(s)))
	}
	fmt.Fprintf(w, "%s of %s: %s\n\n", r.Host, r.Site, strings.Join(counts, ", "))
	for _, f := range r.Findings {
		if f.Severity == omit {
			continue
		}
		fmt.Fprintf(w, "%-13s  %s: %s\n", severityLabels[f.Severity], f.Check, f.Summary)
		if f.Impact != "" {
			fmt.Fprintf(w, "%-13s  why: %s\n", "", f.Impact)
		}
		if f.Remedy != "" {
			fmt.Fprintf(w, "%-13s  do:  %s\n", "", f.Remedy)
		}
	}
}

// doctorStatus maps a report's worst severity to the exit status. A check that could not run counts as a warning.
var doctorStatus = map[api.Severity]int{
	api.SeverityOK:         commands.Done,
	api.SeverityNotChecked: commands.Warned,
	api.SeverityWarning:    commands.Warned,
	api.SeverityCritical:   commands.Failed,
}

// examineAll prints the report of each host, and returns an error that carries the worst exit status.
func (v *localCommands) examineAll(ctx context.Context, conn api.Conn) (worst error) {
	reports, err := api.RunDoctor.Call(ctx, conn, api.HostsRequest{})
	if err != nil {
		return err
	}
	for i, r := range reports {
		if i > 0 && !v.JSON {
			v.Screen.Printf("\n")
		}
		if err := v.showReport(r); worst == nil || r.Worst() == api.SeverityCritical {
			worst = err
		}
	}
	return worst
}

// showReport prints r and returns an error that carries the exit status for its worst finding.
func (v *localCommands) showReport(r api.DoctorReport) error {
	if err := v.Answer("report", r, func() { PrintReport(v.Screen, r) }); err != nil {
		return err
	}
	if status := doctorStatus[r.Worst()]; status != commands.Done {
		return &commands.Ended{Status: status}
	}
	return nil
}
