package output

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
)

// printEvacuations prints one line with the time that an evacuation of each server would take now.
func printEvacuations(w io.Writer, s api.Status) {
	var times []string
	for _, h := range s.Hosts {
		if h.Evacuation != nil {
			times = append(times, h.Name+" "+h.Evacuation.Summary())
		}
	}
	if len(times) > 0 {
		fmt.Fprintln(w, "evacuation time: "+strings.Join(times, ", "))
	}
}

// printStandbys prints a table of the standbys, and below it the reasons. It prints nothing if no standby is wanted.
func printStandbys(w io.Writer, s api.Status) {
	rows := [][]string{{"STANDBY OF", "STATE", "HOST", "LAG", "COST"}}
	var notes []string
	sources := map[string]bool{}
	for _, g := range s.WithStandbys() {
		b := g.Standby
		sources[g.Owner] = true
		rows = append(rows, []string{g.Name, b.Summary(), cmp.Or(b.Host, "-"), cmp.Or(b.Lag(), "-"), cmp.Or(b.Cost(), "-")})
		if b.State == api.StandbyNone {
			notes = append(notes, fmt.Sprintf("guest %s has no standby: %s", g.Name, b.Reason))
		} else if b.Reason != "" {
			notes = append(notes, fmt.Sprintf("the standby of guest %s is %s: %s", g.Name, b.State, b.Reason))
		}
	}
	for _, h := range s.Hosts {
		if h.Prepared && h.Service == plan.InService {
			notes = append(notes, fmt.Sprintf(
				"host %s is prepared for a drain; `bumpless operation cancel %[1]s` withdraws that", h.Name))
		}
		if h.Evacuation != nil && sources[h.Name] {
			notes = append(notes, fmt.Sprintf("evacuation time of %s: %v", h.Name, h.Evacuation))
		}
	}
	if len(rows) > 1 {
		fmt.Fprintln(w)
		Table(w, rows)
	}
	for _, text := range notes {
		fmt.Fprintln(w, text)
	}
}
