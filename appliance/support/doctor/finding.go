package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"bumpless/appliance/api"
)

// Severity is how serious a finding is.
type Severity = api.Severity

// Severities, the worst first.
const (
	Critical   = api.SeverityCritical
	Warning    = api.SeverityWarning
	NotChecked = api.SeverityNotChecked
	OK         = api.SeverityOK
)

var ranks = map[Severity]int{Critical: 3, Warning: 2, NotChecked: 1, OK: 0}

// Finding is an api.Finding while the checks run.
type Finding struct {
	Check                   string
	Severity                Severity
	Summary, Impact, Remedy string

	// raises is the alarm that the daemon raises for the finding of a monitored check, or nil. component is the
	// component of that alarm's subject.
	raises    api.AlarmKind
	component string
}

// Report holds the findings of all checks on one host.
type Report = api.DoctorReport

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
