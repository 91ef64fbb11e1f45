package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Severity is how serious a finding is.
type Severity string

// Severities, the worst first.
const (
	// Critical means that a guest cannot start or run on this host, or may be stopped needlessly.
	Critical Severity = "critical"
	// Warning means that guests run, but redundancy, timing or a planned move is at risk.
	Warning Severity = "warning"
	// NotChecked means that the check could not run, so a problem may be hidden.
	NotChecked Severity = "not-checked"
	OK         Severity = "ok"
)

var ranks = map[Severity]int{Critical: 3, Warning: 2, NotChecked: 1, OK: 0}

// Finding is one result of a check.
type Finding struct {
	Check    string   `json:"check"`
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"`          // what the check found
	Impact   string   `json:"impact,omitempty"` // why it matters
	Remedy   string   `json:"remedy,omitempty"` // how to fix it, with a command if there is one

	// topic is set if both a check and an alarm of the daemon can report the finding. See dropRepeated.
	topic string
}

// Report holds the findings of all checks on one host.
type Report struct {
	Site     string    `json:"site"`
	Host     string    `json:"host"`
	Findings []Finding `json:"findings"` // the worst first
}

// Worst returns the highest severity in the report.
func (r Report) Worst() Severity {
	if len(r.Findings) == 0 {
		return OK
	}
	return r.Findings[0].Severity
}

// Count returns the number of findings with severity s.
func (r Report) Count(s Severity) (n int) {
	for _, f := range r.Findings {
		if f.Severity == s {
			n++
		}
	}
	return n
}

func sortFindings(list []Finding) {
	slices.SortStableFunc(list, func(a, b Finding) int { return cmp.Compare(ranks[b.Severity], ranks[a.Severity]) })
}

func fine(format string, args ...any) Finding {
	return Finding{Severity: OK, Summary: fmt.Sprintf(format, args...)}
}

// notChecked returns a finding that a check could not run. The argument what names the thing to check, cause is the
// reason, and do is the remedy.
func notChecked(what string, cause error, do string) Finding {
	return Finding{Severity: NotChecked, Summary: what, Impact: oneLine(cause), Remedy: do}
}

// oneLine returns the text of err on a single line. errors.Join separates errors with newlines.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// ifNone returns found, or only f if found is empty.
func ifNone(found []Finding, f Finding) []Finding {
	if len(found) > 0 {
		return found
	}
	return []Finding{f}
}
