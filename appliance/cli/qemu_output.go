//go:build linux

package cli

import (
	"strconv"

	"bumpless/appliance/cli/output"
	"bumpless/appliance/vm/compat"
)

// PrintPointReleases prints the results of migration tests between QEMU point releases, one line for each direction.
func PrintPointReleases(s *output.Screen, list []compat.Record) {
	if len(list) == 0 {
		s.Printf("no move between two point releases of QEMU was tested: `bumpless qemu test PROGRAM`\n")
		return
	}
	rows := [][]string{{"FROM", "TO", "MACHINE", "ACCEL", "MOVES", "TESTED", "RESULT"}}
	for _, r := range list {
		result := "running guests may move"
		if r.Failed != "" {
			result = "FAILED: " + r.Failed
		}
		rows = append(rows,
			[]string{r.From, r.To, r.Machine, r.Accel, strconv.Itoa(r.Moves), r.At.Format("2006-01-02"), result})
	}
	output.Table(s, rows)
}
