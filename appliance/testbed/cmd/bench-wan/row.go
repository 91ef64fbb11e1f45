package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// row holds the results of one migration, or the medians of several.
type row struct {
	Load       string  `json:"load"`
	Line       string  `json:"line"`
	Method     string  `json:"method"`
	Run        int     `json:"run"`             // from 1
	BitsPerS   float64 `json:"line_bits_per_s"` // 0: not shaped
	RoundTrip  float64 `json:"round_trip_ms"`
	Loss       float64 `json:"loss"` // probability of losing a segment, 0 to 1
	Pair       bool    `json:"pair"`
	Outcome    string  `json:"outcome"`
	TotalS     float64 `json:"total_s"`
	StopMs     float64 `json:"stop_ms"` // STOP at the source to RESUME at the destination
	LinkBytes  int64   `json:"link_bytes"`
	Corrupt    uint64  `json:"corrupt_pages"`
	Migrations int     `json:"migrations"` // number of migrations behind the medians
}

const moved = "moved"

// medians returns one row of medians per combination of load, link and method, sorted by first appearance.
func medians(list []row) (result []row) {
	var kinds [][]row
	for _, r := range list {
		i := slices.IndexFunc(kinds, func(k []row) bool {
			return k[0].Load == r.Load && k[0].Line == r.Line && k[0].Method == r.Method
		})
		if i < 0 {
			i, kinds = len(kinds), append(kinds, nil)
		}
		kinds[i] = append(kinds[i], r)
	}
	for _, k := range kinds {
		result = append(result, median(k))
	}
	return result
}

// median returns the median of each metric over the successful migrations. If at least half of them failed, it returns
// the outcome of the first failure instead.
func median(list []row) row {
	m := list[0]
	m.Run, m.Migrations = 0, len(list)
	good := slices.DeleteFunc(slices.Clone(list), func(r row) bool { return r.Outcome != moved })
	if len(good)*2 <= len(list) {
		i := slices.IndexFunc(list, func(r row) bool { return r.Outcome != moved })
		m.Outcome, m.TotalS, m.StopMs, m.LinkBytes = list[i].Outcome, 0, 0, 0
		return m
	}
	m.Outcome = moved
	m.TotalS = middle(good, func(r row) float64 { return r.TotalS })
	m.StopMs = middle(good, func(r row) float64 { return r.StopMs })
	m.LinkBytes = int64(middle(good, func(r row) float64 { return float64(r.LinkBytes) }))
	for _, r := range good {
		m.Corrupt = max(m.Corrupt, r.Corrupt)
	}
	return m
}

func middle(list []row, of func(row) float64) float64 {
	var n []float64
	for _, r := range list {
		n = append(n, of(r))
	}
	slices.Sort(n)
	return n[len(n)/2]
}

func printTable(out io.Writer, list []row) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "load\tline\tmethod\tmigrations\toutcome\ttotal s\tstop ms\tMB on the link\tcorrupt pages")
	for _, r := range list {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%.1f\t%.0f\t%.0f\t%d\n",
			r.Load, r.Line, r.Method, r.Migrations, r.Outcome, r.TotalS, r.StopMs, float64(r.LinkBytes)/1e6, r.Corrupt)
	}
	_ = w.Flush() // a failed write to the terminal cannot be reported
}
