package output

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/watchdog/health"
)

// PrintHealth prints a host's health problems. With showHealthy it also prints the healthy values, and with details the
// sensors that were read.
func PrintHealth(w io.Writer, h api.HostHealth, showHealthy, details bool) {
	fmt.Fprintf(w, "%s: %s", h.Host, strings.ToUpper(string(h.State)))
	if h.AgeS > 0 {
		fmt.Fprintf(w, " as of %.0f s ago", h.AgeS)
	}
	if h.Reason != "" {
		fmt.Fprintf(w, ": %s\n", h.Reason)
		return
	}
	fmt.Fprintf(w, "; values that are fine: %d\n", len(h.Healthy))
	for _, f := range h.Findings {
		printFinding(w, f)
	}
	for _, f := range h.Accepted {
		f.State, f.Remedy = "accepted", ""
		printFinding(w, f)
	}
	if showHealthy {
		rows := [][]string{}
		for _, f := range h.Healthy {
			rows = append(rows,
				[]string{"  ok", f.Source, f.Component, strings.ReplaceAll(f.Rule, "_", " "), f.DisplayValue})
		}
		Table(w, rows)
	}
	if details {
		printSources(w, h.Sources)
	}
}

func printFinding(w io.Writer, f health.Finding) {
	fmt.Fprintf(w, "  %-9s %s: %s", f.State, f.Component, f.Summary)
	if f.DisplayValue != "" && f.DisplayValue != f.Summary {
		fmt.Fprintf(w, " (now %s)", f.DisplayValue)
	}
	if since := time.Since(f.Since); since >= time.Second {
		fmt.Fprintf(w, ", for %v", since.Round(time.Second))
	}
	fmt.Fprintln(w)
	if f.Remedy != "" {
		fmt.Fprintf(w, "  %-9s do: %s\n", "", f.Remedy)
	}
}

// printSources prints the sensor sources that are absent, and how long reading the others took.
func printSources(w io.Writer, list []health.SourceStatus) {
	tookMs, read := 0.0, []string{}
	for _, s := range list {
		if s.Absent != "" {
			fmt.Fprintf(w, "  %-9s %s: %s\n", "-", s.Name, s.Absent)
			continue
		}
		tookMs = max(tookMs, s.TookMs)
		read = append(read, s.Name)
	}
	fmt.Fprintf(w, "  read: %s; in %.0f ms\n", cmp.Or(strings.Join(read, ", "), "nothing"), tookMs)
}
