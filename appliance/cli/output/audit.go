package output

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"bumpless/appliance/api"
	"bumpless/appliance/audit/trail"
	"bumpless/appliance/config"
)

// Audit is the result of `audit`.
type Audit struct {
	// Entries are sorted by time. More is true if the limit may have left out older entries.
	Entries []trail.Entry `json:"entries"`
	More    bool          `json:"more"`
	// Verified is true if every host has responded, and no trail has a problem.
	Verified bool            `json:"verified"`
	Hosts    []api.HostTrail `json:"hosts"`
}

// PrintAudit prints the entries, and then the result of verifying each host's trail.
func PrintAudit(w io.Writer, a Audit) {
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
		switch {
		case h.Error != "":
			fmt.Fprintf(w, "%s: NOT VERIFIED, and its entries are missing above: %s\n", h.Host, oneLine(h.Error))
		case len(h.Problems) > 0:
			fmt.Fprintf(w, "%s: DAMAGED: %s\n", h.Host, oneLine(strings.Join(h.Problems, "; ")))
		default:
			fmt.Fprintf(w, "%s: the chain is intact: entries %d to %d, since %s, %d of %d MiB, last hash %.16s\n",
				h.Host, h.First, h.Last.Number, auditTime(h.FirstMs), h.Bytes>>20, h.Capacity>>20, h.Last.Hash)
		}
	}
}

func auditTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// oneLine quotes a text that has control characters, so that a caller's text cannot pass for another entry.
func oneLine(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

func printEntry(w io.Writer, e trail.Entry) {
	number := "(counting)"
	if e.Number > 0 {
		number = fmt.Sprintf("#%d", e.Number)
	}
	who := cmp.Or(e.User, "(unknown)")
	for _, part := range [][2]string{{" (%s)", e.Role}, {" via %s", e.Via}, {" from %s", e.Origin}} {
		if part[1] != "" {
			who += fmt.Sprintf(part[0], part[1])
		}
	}
	what := e.Action
	for _, name := range slices.Sorted(maps.Keys(e.Details)) {
		value := e.Details[name]
		if strings.ContainsAny(value, ` "=`) {
			value = strconv.Quote(value)
		}
		what += " " + name + "=" + value
	}
	result := string(e.Result)
	if e.Count > 1 {
		result += fmt.Sprintf(", %d times since %s", e.Count, auditTime(cmp.Or(e.SinceMs, e.TimeMs)))
	}
	if e.Abridged {
		result += ", abridged"
	}
	if e.Error != "" {
		result += ": " + oneLine(e.Error)
	}
	fmt.Fprintf(w, "%s  %s %s  %s  %s: %s\n", auditTime(e.TimeMs), e.Host, number, oneLine(who), oneLine(what), result)
	for _, c := range e.Changes {
		fmt.Fprintf(w, "    %s\n", oneLine(config.Change(c).String()))
	}
}
