package output

import (
	"cmp"
	"fmt"
	"io"

	"bumpless/appliance/api"
)

// PrintFences prints a table of the fence devices and the power state of their hosts.
func PrintFences(w io.Writer, list []api.Fence) {
	rows := [][]string{{"HOST", "DEVICE", "POWER", "USABLE", "READ IN", "WHY NOT"}}
	for _, f := range list {
		usable := map[bool]string{true: "yes", false: "NO"}[f.Usable]
		rows = append(rows,
			[]string{f.Host, cmp.Or(f.Kind, "none"), f.Power, usable, fmt.Sprintf("%.0f ms", f.TookMs),
				cmp.Or(f.Reason, "-")})
	}
	Table(w, rows)
}
