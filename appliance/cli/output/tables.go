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
	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Table writes rows with their columns aligned.
func Table(w io.Writer, rows [][]string) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	_ = t.Flush() // a Screen does not fail
}

// PrintStatus prints the state of the site as the answering host knows it.
func PrintStatus(w io.Writer, s api.Status) {
	for _, g := range s.Groups {
		fmt.Fprintln(w, g)
	}
	fmt.Fprintf(w, "site %s, host %s; leader %s\n", s.Site, s.Host, cmp.Or(s.Leader, "none known"))
	if warning := StaleWarning(s); warning != "" {
		fmt.Fprintln(w, warning)
	}
	for _, loss := range s.IfLost {
		answer := "NO"
		if loss.Tolerated {
			answer = "yes"
		} else if loss.Gap == plan.GapUnknown {
			answer = "unknown"
		}
		fmt.Fprintf(w, "can lose %s: %s: %s\n", loss.Host, answer, loss.Consequences())
	}
	if s.Redundancy.Redundant {
		fmt.Fprintln(w, "redundancy: full")
	} else {
		fmt.Fprintf(w, "redundancy: REDUCED: %s\n", s.Redundancy.Missing())
	}
	for _, a := range s.Alarms {
		fmt.Fprintf(w, "ALARM %s: %s\n", alarmHeading(a), alarmText(a))
	}
	printSuppressed(w, s.HiddenAlarms, s.ShelvedAlarms)
	for _, g := range s.Groups {
		if len(g.Unsupervised) > 0 {
			fmt.Fprintf(w, "note: a hang of %s would go unnoticed: add `streams` with `bumpless guest edit`\n",
				strings.Join(g.Unsupervised, " or "))
		}
	}
	for _, text := range s.Notes {
		fmt.Fprintf(w, "note: %s\n", text)
	}
	fmt.Fprintf(w, "failover delay: %.1f s\n", s.FailoverDelayS)
	printEvacuations(w, s)
	if s.Index == 0 {
		return
	}
	fmt.Fprintln(w)
	rows := [][]string{{"HOST", "ROLE", "SERVICE", "VOTES", "HEALTH", "MEMORY MiB", "FREE MiB", "LAST SEEN"}}
	for _, h := range s.Hosts {
		memory, free := "-", "-"
		if h.MemoryMiB > 0 {
			memory, free = fmt.Sprint(h.MemoryMiB), fmt.Sprint(h.FreeMemoryMiB)
		}
		rows = append(rows,
			[]string{h.Name, string(h.Role), h.State(), map[bool]string{true: "yes", false: "no"}[h.Votes],
				cmp.Or(string(h.Health), "-"), memory, free, lastSeen(h)})
	}
	Table(w, rows)
	if slices.ContainsFunc(s.Hosts, lastSeenUnknown) {
		fmt.Fprintln(w, "only the leader knows LAST SEEN: "+leaderAdvice(s))
	}
	fmt.Fprintln(w)
	PrintGuests(w, s)
	printStandbys(w, s)
}

// lastSeen formats the time since the host's last lease. A witness has no lease.
func lastSeen(h api.HostStatus) string {
	switch {
	case lastSeenUnknown(h):
		return "unknown"
	case h.LastContactS == nil:
		return "-"
	}
	return fmt.Sprintf("%.1f s", *h.LastContactS)
}

// lastSeenUnknown reports whether the status lacks the time of a server's last lease renewal, in which case the
// server may be dead.
func lastSeenUnknown(h api.HostStatus) bool {
	return h.Role == replicated.Server && h.LastContactS == nil
}

// leaderAdvice returns advice on how to get the status from the leader.
func leaderAdvice(s api.Status) string {
	if s.Leader == "" || s.Leader == s.Host {
		return "run `status` on the other hosts to find the leader, then run it there"
	}
	return fmt.Sprintf("%s does not answer %s, so run `status` on %s", s.Leader, s.Host, s.Leader)
}

// PrintGuests prints a table of the guests, and below it the reason for each fault. The STATE column is the same on
// every host.
func PrintGuests(w io.Writer, s api.Status) {
	if len(s.Guests) == 0 {
		fmt.Fprintln(w, "no guests")
		return
	}
	rows := [][]string{{"GUEST", "STATE", "HOST", "BUDGET", "MEMORY MiB", "GROUP", "FAILOVER", "MOVE"}}
	var waits, fails []string
	replicas := slices.ContainsFunc(s.Guests, func(g api.Guest) bool { return g.Replica != nil })
	if replicas {
		rows[0] = append(rows[0], "REPLICA")
	}
	for _, g := range s.Guests {
		owner := cmp.Or(g.Owner, "-")
		if s.Unreachable(g.Owner) {
			owner += " (unreachable)"
			if g.Condition != api.ConditionAble { // the guest's network traffic may show that it is still running
				waits = append(waits, g.Name)
			}
		}
		fails = append(fails, g.Faults()...)
		move := "-"
		if g.Move != "" {
			move = fmt.Sprintf("to %s: %s", g.MoveTo, g.MovePhase)
		}
		rows = append(rows,
			[]string{g.Name, string(g.State()), owner, fmt.Sprintf("%d ms", g.BudgetMs), fmt.Sprint(g.MemoryMiB),
				cmp.Or(g.Group, "-"), cmp.Or(string(g.Failover), "-"), move})
		if last := &rows[len(rows)-1]; g.Replica != nil {
			*last = append(*last, g.Replica.Host+": "+g.Replica.State())
		} else if replicas {
			*last = append(*last, "-")
		}
	}
	Table(w, rows)
	for _, text := range fails {
		fmt.Fprintln(w, text)
	}
	if len(waits) > 0 {
		fmt.Fprintf(w, "%s may be down: `bumpless guest show %s` shows what is needed to start it elsewhere\n",
			strings.Join(waits, ", "), waits[0])
	}
}

// PrintEvent prints an event on one line.
func PrintEvent(w io.Writer, e api.Event) {
	at := "-"
	if e.AtMs > 0 {
		at = time.UnixMilli(e.AtMs).UTC().Format("2006-01-02T15:04:05.000Z")
	}
	about := ""
	for _, f := range []struct{ name, value string }{
		{"guest", e.Guest},
		{"host", e.Host},
		{"move", e.Move},
		{"cause", string(e.Cause)},
	} {
		if f.value != "" {
			about += "  " + f.name + "=" + f.value
		}
	}
	// Keep the event on one line, even if the operator's reason contains newlines.
	what := strings.ReplaceAll(e.Text, "\n", " ")
	fmt.Fprintf(w, "%d  %s  %s (%s)%s  %s%s\n", e.Index, at, e.By, e.Role, evidence.Via(e.By, e.Via), what, about)
}
