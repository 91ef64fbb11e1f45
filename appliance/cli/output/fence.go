package output

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"bumpless/appliance/api"
)

// PrintFences prints a table of the fence devices and the power state of their hosts.
func PrintFences(w io.Writer, list []api.Fence) {
	if !slices.ContainsFunc(list, func(f api.Fence) bool { return f.Kind != "" }) {
		fmt.Fprintln(w, "\nno fence device is configured")
		return
	}
	fmt.Fprintln(w, "\nfence devices:")
	rows := [][]string{{"HOST", "DEVICE", "POWER", "USABLE", "READ IN", "WHY NOT"}}
	for _, f := range list {
		usable := map[bool]string{true: "yes", false: "NO"}[f.Usable]
		rows = append(rows,
			[]string{f.Host, cmp.Or(f.Kind, "none"), f.Power, usable, fmt.Sprintf("%.0f ms", f.TookMs),
				cmp.Or(f.Reason, "-")})
	}
	Table(w, rows)
}
