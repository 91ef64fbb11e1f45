package health

import (
	"cmp"
	"slices"
	"time"
)

// State is the health of a component or of a host.
type State string

// The health states. Failing means that the host is damaged and its guests should be moved away. Degraded means that
// it runs with less redundancy or speed, and should get no new guests. Unknown means that a known component gives no
// usable reading. Unknown is neither healthy nor a reason to act.
const (
	OK       State = "ok"
	Unknown  State = "unknown"
	Degraded State = "degraded"
	Failing  State = "failing"
)

// States lists all states from best to worst.
var States = []State{OK, Unknown, Degraded, Failing}

// Worse returns the worse of two states.
func Worse(a, b State) State {
	if slices.Index(States, a) > slices.Index(States, b) {
		return a
	}
	return b
}

// Observation is one measured value.
type Observation struct {
	Rule      string // name of the entry in Rules that applies to the value
	Component string // such as nvme0, "LAN A (eth0)", "PSU2 Status"
	Value     float64
	// Text describes a non-numeric value, such as "Redundancy Lost". It must not change while its cause persists.
	Text string
	// DisplayValue, if not empty, is shown to users instead of Value, for example "42 degrees C".
	DisplayValue string
	// Degraded and Failing are the device's own thresholds. If one is 0, the rule's threshold applies.
	Degraded, Failing float64
}

// Reading is the result of polling one source once.
type Reading struct {
	Source       string
	Observations []Observation
	// Absent is the reason why this machine lacks the hardware that the source reads, or "" if it is present.
	Absent string
	// Failed is the reason why the source could not be read, or "" on success.
	Failed string
	Took   time.Duration
}

// Finding is the state of one component.
type Finding struct {
	Source    string `json:"source"`
	Component string `json:"component"`
	State     State  `json:"state"`
	// Rule is the name of the rule that applies, as in Rules and in the configuration's health.thresholds.
	Rule string `json:"rule"`
	// Summary describes the fault, or names the measurement. It does not change while the cause persists.
	Summary string `json:"summary"`
	// DisplayValue is the current value, formatted for users.
	DisplayValue string  `json:"display_value"`
	Value        float64 `json:"value"`
	Unit         string  `json:"unit,omitempty"`
	// Threshold is the threshold that determines the state, or 0 if there is none.
	Threshold float64 `json:"threshold,omitempty"`
	// Since is when the component entered this state.
	Since time.Time `json:"since"`
	// Remedy is the recommended action for the operator.
	Remedy string `json:"remedy,omitempty"`
	// Cause names a cause that may affect other hosts too, such as "heat". It is empty for a local fault.
	Cause string `json:"cause,omitempty"`
}

// SourceStatus is the outcome and the duration of a source's last poll.
type SourceStatus struct {
	Name string `json:"name"`
	// Readings is the number of values in the last poll.
	Readings int `json:"readings"`
	// Absent is the reason why the source is not present on this machine, if it is not.
	Absent string `json:"absent,omitempty"`
	// Failed is the error of a source that is present but could not be read.
	Failed string  `json:"failed,omitempty"`
	TookMs float64 `json:"took_ms"`
}

// Report is the hardware health of a host.
type Report struct {
	// State is the worst of all findings.
	State State `json:"state"`
	// Findings lists the components that are not ok, worst first.
	Findings []Finding `json:"findings"`
	// Accepted lists the findings that an operator has accepted. They do not count towards State.
	Accepted []Finding `json:"accepted,omitempty"`
	// Healthy are the components that are ok.
	Healthy []Finding      `json:"healthy"`
	Sources []SourceStatus `json:"sources"`
}

// report builds a Report from the findings of all components.
func report(all []Finding, sources []SourceStatus) Report {
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(slices.Index(States, b.State)-slices.Index(States, a.State), cmp.Compare(a.Source, b.Source),
			cmp.Compare(a.Component, b.Component), cmp.Compare(a.Rule, b.Rule))
	})
	r := Report{State: OK, Findings: []Finding{}, Healthy: []Finding{}, Sources: sources}
	for _, f := range all {
		r.State = Worse(r.State, f.State)
		if f.State == OK {
			r.Healthy = append(r.Healthy, f)
		} else {
			r.Findings = append(r.Findings, f)
		}
	}
	if len(all) == 0 {
		r.State = Unknown // a host without any readings is not known to be healthy
	}
	return r
}
