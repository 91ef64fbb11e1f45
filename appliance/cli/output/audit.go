package output

import (
	"fmt"
	"io"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence/trail"
)

// PrintAudit prints the entries, and then the result of verifying each host's trail.
func PrintAudit(w io.Writer, a api.SiteTrail) {
	if a.More {
		fmt.Fprintln(w, "older entries are left out: raise --limit, or pass --limit 0")
	} else if len(a.Entries) == 0 {
		fmt.Fprintln(w, "no entries")
	}
	for _, e := range a.Entries {
		printEntry(w, e)
	}
	fmt.Fprintln(w)
	for _, h := range a.Hosts {
		fmt.Fprintf(w, "%s: %s\n", h.Host, h.Verdict())
	}
}

func printEntry(w io.Writer, e trail.Entry) {
	t := api.DescribeEntry(e)
	fmt.Fprintf(w, "%s  %s %s  %s  %s: %s\n", t.Time, e.Host, t.Number, t.Who, t.What, t.Result)
	for _, c := range t.Changes {
		fmt.Fprintf(w, "    %s\n", c)
	}
}
