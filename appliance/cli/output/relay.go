//go:build linux

package output

import (
	"fmt"
	"io"
	"time"

	"bumpless/migrate/relay"
)

// PrintRelay prints the status of a relay and its outgoing migrations.
func PrintRelay(w io.Writer, s relay.Status) {
	fmt.Fprintf(w, "peer %s: %d of %d connections, round trip %.1f ms\n", s.Peer, s.Connections, s.WantConnections,
		s.RoundTripMs)
	if s.ConnectError != "" && s.Connections < s.WantConnections {
		fmt.Fprintln(w, "connections are missing:", s.ConnectError)
	}
	for _, what := range s.Intercepts {
		fmt.Fprintln(w, "takes", what)
	}
	if s.InterceptError != "" {
		fmt.Fprintln(w, s.InterceptError)
	}
	if len(s.Migrations) == 0 {
		fmt.Fprintln(w, "this relay has not carried a migration yet")
		return
	}
	rows := [][]string{{"BEGAN", "TO", "WHAT", "STATE", "TIME", "TAKEN", "ON THE LINK", "SAVED", "RATE", "WAITING",
		"STOP"}}
	for _, m := range s.Migrations {
		stop := "-"
		if m.StopMs > 0 {
			stop = fmt.Sprintf("%.0f ms", m.StopMs)
		} else if m.State == relay.Running && m.PauseMs > 0 {
			stop = fmt.Sprintf("%.0f ms if now", m.PauseMs)
		}
		rows = append(rows,
			[]string{m.Began.Format(time.TimeOnly), m.To, m.Kind, string(m.State), fmt.Sprintf("%.1f s", m.Seconds),
				megabytes(m.TakenBytes), megabytes(m.LinkBytes),
				fmt.Sprintf("%.0f %%",
					100*m.Saved()), megabytes(m.RateBytesPerS) + "/s", megabytes(m.WaitingBytes), stop})
	}
	Table(w, rows)
	for _, m := range s.Migrations {
		if m.Note != "" {
			fmt.Fprintf(w, "%s %s: %s\n", m.Began.Format(time.TimeOnly), m.To, m.Note)
		}
	}
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
