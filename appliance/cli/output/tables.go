package output

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"bumpless/appliance/api"
)

// table writes rows with their columns aligned.
func Table(w io.Writer, rows [][]string) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	_ = t.Flush() // a Screen does not fail
}

// PrintStatus of the site, as the answering host knows it.
func PrintStatus(w io.Writer, s api.Status) {
	fmt.Fprintf(w, "site %s, host %s; leader %s, log entry %d\n", s.Site, s.Host, cmp.Or(s.Leader, "none known"), s.Index)
	if warning := Age(s); warning != "" {
		fmt.Fprintln(w, warning)
	}
	if runsGuests(s) {
		fmt.Fprintf(w, "lease: %.1f s left\n", s.LeaseLeftS)
	}
	if s.Redundancy.Redundant {
		fmt.Fprintln(w, "redundancy: full")
	} else {
		fmt.Fprintf(w, "redundancy: REDUCED: %s\n", s.Redundancy.Missing())
	}
	for _, a := range s.Alarms {
		since := time.UnixMilli(a.SinceMs).Format(time.DateTime)
		fmt.Fprintf(w, "ALARM %s %s %s, since %s: %s\n", a.Priority, a.ID, a.Subject, since, a.Text)
	}
	for _, text := range s.Notes {
		fmt.Fprintf(w, "note: %s\n", text)
	}
	fmt.Fprintf(w, "%s\n", s.FailoverDelay)
	if s.Index == 0 {
		return
	}
	fmt.Fprintln(w)
	rows := [][]string{{"HOST", "ROLE", "SERVICE", "VOTES", "HEALTH", "MEMORY MiB", "FREE MiB", "SILENT"}}
	for _, h := range s.Hosts {
		memory, free := "-", "-"
		if h.MemoryMiB > 0 {
			memory, free = fmt.Sprint(h.MemoryMiB), fmt.Sprint(h.FreeMemoryMiB)
		}
		rows = append(rows, []string{h.Name, h.Role, h.Service, map[bool]string{true: "yes", false: "no"}[h.Votes], cmp.Or(h.Health, "-"), memory, free, silence(h)})
	}
	Table(w, rows)
	if slices.ContainsFunc(s.Hosts, silenceUnknown) {
		fmt.Fprintln(w, "SILENT is known to the leader only: "+whomToAsk(s))
	}
	fmt.Fprintln(w)
	PrintGuests(w, s)
}

// runsGuests tells whether the answering host needs a lease: a witness does not.
func runsGuests(s api.Status) bool {
	return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool { return h.Name == s.Host && h.Role == "server" })
}

// silence of a host: since its last lease, in seconds. A witness has none.
func silence(h api.HostStatus) string {
	switch {
	case silenceUnknown(h):
		return "unknown"
	case h.LastContactS == nil || *h.LastContactS < 0:
		return "-"
	}
	return fmt.Sprintf("%.1f s", *h.LastContactS)
}

// silenceUnknown: the host may be dead, and the answer does not tell. A daemon of
// an earlier release says -1.
func silenceUnknown(h api.HostStatus) bool {
	return h.Role == "server" && (h.LastContactS == nil || *h.LastContactS < 0)
}

// whomToAsk for what only the leader knows.
func whomToAsk(s api.Status) string {
	if s.Leader == "" || s.Leader == s.Host {
		return "ask each host which one leads, and that one again"
	}
	return fmt.Sprintf("%s does not answer %s, ask on %s itself", s.Leader, s.Host, s.Leader)
}

// isSilent: the host has missed more than one request for a lease, and may be dead. The
// waiting period is longer than a lease, which is asked for three times.
func isSilent(s api.Status, host string) bool {
	return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
		return h.Name == host && h.LastContactS != nil && *h.LastContactS > s.FailoverDelayS/3
	})
}

// PrintGuests with their hosts, budgets and moves.
func PrintGuests(w io.Writer, s api.Status) {
	if len(s.Guests) == 0 {
		fmt.Fprintln(w, "no guests")
		return
	}
	rows := [][]string{{"GUEST", "RUNS ON", "HERE", "BUDGET", "MEMORY MiB", "GROUP", "MOVE"}}
	var waits, fails []string
	for _, g := range s.Guests {
		owner := cmp.Or(g.Owner, "-")
		if isSilent(s, g.Owner) {
			owner += " (silent)"
			waits = append(waits, g.Name)
		}
		if !g.WantRunning {
			owner += " (not wanted)"
		}
		if g.Paused {
			owner += " (paused)"
		}
		if g.StartError != "" {
			owner += " (does not start)"
			fails = append(fails, fmt.Sprintf("guest %s does not start on %s: %s", g.Name, g.Owner, g.StartError))
		}
		move := "-"
		if g.Move != "" {
			move = fmt.Sprintf("to %s: %s", g.MoveTo, g.MovePhase)
		}
		rows = append(rows, []string{g.Name, owner, cmp.Or(g.LocalState, "-"), fmt.Sprintf("%d ms", g.BudgetMs), fmt.Sprint(g.MemoryMiB), cmp.Or(g.Group, "-"), move})
	}
	Table(w, rows)
	for _, text := range fails {
		fmt.Fprintln(w, text)
	}
	if len(waits) > 0 {
		fmt.Fprintf(w, "%s may be down: `bumpless explain %s` says what it takes to start it elsewhere\n", strings.Join(waits, ", "), waits[0])
	}
}

// PrintEvent as one line.
func PrintEvent(w io.Writer, e api.Event) {
	at := "-"
	if e.AtMs > 0 {
		at = time.UnixMilli(e.AtMs).UTC().Format("2006-01-02T15:04:05.000Z")
	}
	about := ""
	for _, f := range []struct{ name, value string }{{"guest", e.Guest}, {"host", e.Host}, {"move", e.Move}, {"cause", string(e.Cause)}} {
		if f.value != "" {
			about += "  " + f.name + "=" + f.value
		}
	}
	// One event is one line, whatever the operator's reason held.
	what := strings.ReplaceAll(e.Text, "\n", " ")
	fmt.Fprintf(w, "%d  %s  %s (%s)  %s%s\n", e.Index, at, e.By, e.Role, what, about)
}
