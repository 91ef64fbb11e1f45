package plan

import (
	"cmp"
	"slices"
	"strings"
)

// Health of a host.
type Health struct {
	State    HealthState `json:"state"`
	Findings []Finding   `json:"findings,omitempty"`
}

// HealthState says what follows for a host's guests.
type HealthState string

const (
	OK       HealthState = "ok"
	Degraded HealthState = "degraded" // takes no guests, and keeps those that it has
	Failing  HealthState = "failing"  // is emptied
	Unknown  HealthState = "unknown"  // nothing was measured, or nothing lately: no reason to act. "" means the same
)

// Finding is one named measurement that makes a host's health what it is.
type Finding struct {
	Source string `json:"source"` // such as "nvme" or "bmc"
	// Rule is the health rule that was broken, such as "nvme_damage". Component is the part that broke it.
	Rule      string      `json:"rule,omitempty"`
	Component string      `json:"component,omitempty"`
	State     HealthState `json:"state"`
	// Cause that other hosts of the site may share, such as "heat"; "" for one of this host alone.
	Cause string `json:"cause,omitempty"`
	// Text has the component, the value and its threshold.
	Text string `json:"text"`
}

// Bad: something was measured that is not as it should be.
func (h Health) Bad() bool { return h.State.Bad() }

// Bad: degraded or failing.
func (s HealthState) Bad() bool { return s == Degraded || s == Failing }

// gravity orders the states; what was never reported comes first.
var gravity = map[HealthState]int{Unknown: 1, OK: 2, Degraded: 3, Failing: 4}

// Graver: s weighs more than o.
func (s HealthState) Graver(o HealthState) bool { return gravity[s] > gravity[o] }

// String is the state with the findings that decided it.
func (h Health) String() string {
	var found []string
	for _, f := range h.Findings {
		if f.State == h.State {
			found = append(found, f.Text)
		}
	}
	switch {
	case h.State == "":
		return string(Unknown)
	case len(found) == 0:
		return string(h.State)
	}
	return string(h.State) + ": " + strings.Join(found, ", ")
}

// Gravest are the n findings that matter most, always in the same order.
func (h Health) Gravest(n int) []Finding {
	list := slices.SortedFunc(slices.Values(h.Findings), func(a, b Finding) int {
		return cmp.Or(cmp.Compare(gravity[b.State], gravity[a.State]), cmp.Compare(a.Source, b.Source), cmp.Compare(a.Text, b.Text))
	})
	return list[:min(n, len(list))]
}
