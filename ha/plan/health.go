package plan

import (
	"cmp"
	"slices"
	"strings"
)

// Health is the hardware health of a host.
type Health struct {
	State    HealthState `json:"state"`
	Findings []Finding   `json:"findings,omitempty"`
}

// HealthState classifies a host's health by its consequence for the guests.
type HealthState string

const (
	OK       HealthState = "ok"
	Degraded HealthState = "degraded" // the host keeps its guests, and takes others only if they must move
	Failing  HealthState = "failing"  // the host is evacuated
	Unknown  HealthState = "unknown"  // no recent measurement; this causes no move; "" means the same
)

// Finding is one measurement that contributes to a host's health state.
type Finding struct {
	Source string `json:"source"` // such as "nvme" or "bmc"
	// Rule is the health rule that was broken, such as "nvme_damage". Component is the part that broke it.
	Rule      string      `json:"rule,omitempty"`
	Component string      `json:"component,omitempty"`
	State     HealthState `json:"state"`
	// Cause is a condition that other hosts may share, such as "heat". It is "" for a fault of this host alone.
	Cause string `json:"cause,omitempty"`
	// Text names the component, the value and the threshold.
	Text string `json:"text"`
}

// Bad reports whether the host is degraded or failing.
func (h Health) Bad() bool { return h.State.Bad() }

// Bad reports whether s is Degraded or Failing.
func (s HealthState) Bad() bool { return s == Degraded || s == Failing }

// severity ranks the states by severity. The empty state, which means never reported, ranks lowest.
var severity = map[HealthState]int{Unknown: 1, OK: 2, Degraded: 3, Failing: 4}

// WorseThan reports whether s is more severe than o.
func (s HealthState) WorseThan(o HealthState) bool { return severity[s] > severity[o] }

// String returns the state, followed by the findings that caused it.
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

// MostSevere returns the n most severe findings, sorted deterministically.
func (h Health) MostSevere(n int) []Finding {
	list := slices.SortedFunc(slices.Values(h.Findings), func(a, b Finding) int {
		return cmp.Or(cmp.Compare(severity[b.State], severity[a.State]), cmp.Compare(a.Source, b.Source),
			cmp.Compare(a.Text, b.Text))
	})
	return list[:min(n, len(list))]
}
