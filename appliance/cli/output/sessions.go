package output

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"bumpless/appliance/api"
)

// PrintSessions prints a table of sessions, and a line for each host that did not respond.
func PrintSessions(w io.Writer, list api.SessionList) {
	rows := [][]string{{"ID", "USER", "ROLE", "HOST", "FROM", "ENDPOINT", "GUEST", "IDLE"}}
	for _, s := range list.Sessions {
		rows = append(rows, []string{s.ID, s.User.Name, s.User.Role, s.Host, cmp.Or(s.Origin, "-"), s.Endpoint,
			cmp.Or(s.Guest, "-"), (time.Duration(s.IdleS) * time.Second).String()})
	}
	if len(list.Sessions) == 0 {
		fmt.Fprintln(w, "no sessions")
	} else {
		Table(w, rows)
	}
	for _, host := range list.Unreachable {
		fmt.Fprintf(w, "host %s did not respond, so it may have more sessions\n", host)
	}
}
