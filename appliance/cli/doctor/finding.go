package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Severity of a finding.
type Severity string

// Severities, the worst first.
const (
	// Critical: a guest cannot start or run on this host, or stops although nobody
	// has to stop it.
	Critical Severity = "critical"
	// Warning: guests run, and something is lost: redundancy, time, a planned move.
	Warning Severity = "warning"
	// NotChecked: nothing is known, which is not the same as fine.
	NotChecked Severity = "not-checked"
	OK         Severity = "ok"
)

var ranks = map[Severity]int{Critical: 3, Warning: 2, NotChecked: 1, OK: 0}

// Finding is what a check says.
type Finding struct {
	Check    string   `json:"check"`
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"`          // was found
	Impact   string   `json:"impact,omitempty"` // that matters
	Remedy   string   `json:"remedy,omitempty"` // to mend it, with a command where there is one

	// topic is set if both a check and an alarm of the daemon can report the finding. See dropRepeated.
	topic string
}

// Report of all checks.
type Report struct {
	Site     string    `json:"site"`
	Host     string    `json:"host"`
	Findings []Finding `json:"findings"` // the worst first
}

// Worst severity in the report.
func (r Report) Worst() Severity {
	if len(r.Findings) == 0 {
		return OK
	}
	return r.Findings[0].Severity
}

// Count of the findings with that severity.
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

// notChecked says what is not known, and what to do so that it can be.
func notChecked(what string, cause error, do string) Finding {
	return Finding{Severity: NotChecked, Summary: what, Impact: oneLine(cause), Remedy: do}
}

// oneLine is an error's text; joined errors stand on a line each.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// ifNone is the finding, unless something else was found.
func ifNone(found []Finding, f Finding) []Finding {
	if len(found) > 0 {
		return found
	}
	return []Finding{f}
}
