package output

import (
	"cmp"
	"fmt"
	"io"

	"bumpless/appliance/api"
)

// PrintStreams prints a table of the guests' streams and whether they are on time.
func PrintStreams(w io.Writer, list []api.GuestStreams) {
	if len(list) == 0 {
		return
	}
	fmt.Fprintln(w)
	rows := [][]string{{"GUEST", "STREAM", "STATE", "SILENT", "DUE AFTER", "LAST INTERVAL", "MISSED", "LATE", "WHY"}}
	for _, g := range list {
		if len(g.Streams) == 0 {
			rows = append(rows,
				[]string{g.Guest, "-", "-", "-", "-", "-", "-", "-", "no streams are configured for this guest"})
		}
		for _, s := range g.Streams {
			publisher := g.Guest
			if s.OfPartner {
				publisher = "(partner of " + g.Guest + ")"
			}
			rows = append(rows,
				[]string{publisher, cmp.Or(s.Ref, "-"), s.State, api.Milliseconds(s.LastFrameMs), api.Milliseconds(s.DeadlineMs),
					api.Milliseconds(s.IntervalMs),
					fmt.Sprint(s.Missed), fmt.Sprint(s.Late), cmp.Or(s.Reason, "-")})
		}
	}
	Table(w, rows)
	for _, g := range list {
		if g.VCPUWaitPercent != nil {
			fmt.Fprintf(w, "guest %s runs here: its virtual CPUs waited for a CPU in %.1f %% of the time\n", g.Guest,
				*g.VCPUWaitPercent)
		}
	}
}
