package health

import (
	"cmp"
	"slices"
	"time"
)

// State of a component, or of a host.
type State string

// States. Failing: the host shows damage, and its guests are better moved away. Degraded: it
// runs, with less redundancy or time; it should take no new guests. Unknown: nothing is known
// of something that was there; that is neither health nor a reason to act.
const (
	OK       State = "ok"
	Unknown  State = "unknown"
	Degraded State = "degraded"
	Failing  State = "failing"
)

// States in order, the best first.
var States = []State{OK, Unknown, Degraded, Failing}

// Worse of two states.
func Worse(a, b State) State {
	if slices.Index(States, a) > slices.Index(States, b) {
		return a
	}
	return b
}

// Observation is one measured value.
type Observation struct {
	Rule      string // of Rules, by which it is judged
	Component string // such as nvme0, "LAN A (eth0)", "PSU2 Status"
	Value     float64
	// Text of a value that is no number, such as "Redundancy Lost". It stays while its cause does.
	Text string
	// DisplayValue to people in the place of the value, such as "42 degrees C"; "" for the value.
	DisplayValue string
	// Degraded and Failing are the device's own thresholds; 0: it names none, and the rule's
	// count.
	Degraded, Failing float64
}

// Reading is what one source said in one poll.
type Reading struct {
	Source       string
	Observations []Observation
	// Absent says why this machine does not have what the source reads; "" if it has.
	Absent string
	// Failed says why there is no answer; "" if there is one.
	Failed string
	Took   time.Duration
}

// Finding is the state of one component.
type Finding struct {
	Source    string `json:"source"`
	Component string `json:"component"`
	State     State  `json:"state"`
	// Rule by which it was judged: a name of Rules, and of the site file's health.thresholds.
	Rule string `json:"rule"`
	// Summary is wrong, or what was measured, in words that stay the same while the cause does.
	Summary string `json:"summary"`
	// DisplayValue is the value now, as people read it.
	DisplayValue string  `json:"display_value"`
	Value        float64 `json:"value"`
	Unit         string  `json:"unit,omitempty"`
	// Threshold that makes the state, 0 for none.
	Threshold float64 `json:"threshold,omitempty"`
	// Since when the state has been so.
	Since time.Time `json:"since"`
	// Remedy says what a person should do.
	Remedy string `json:"remedy,omitempty"`
	// Cause that other hosts of the site may share, such as "heat"; "" for one of this host alone.
	Cause string `json:"cause,omitempty"`
}

// SourceStatus tells whether a source has anything to say, and what it costs.
type SourceStatus struct {
	Name string `json:"name"`
	// Readings in the last poll.
	Readings int `json:"readings"`
	// Absent: not present on this machine, and why.
	Absent string `json:"absent,omitempty"`
	// Failed: it is there and did not answer.
	Failed string  `json:"failed,omitempty"`
	TookMs float64 `json:"took_ms"`
}

// Report of a host.
type Report struct {
	// State is the worst of all findings.
	State State `json:"state"`
	// Findings that are not ok, the worst first.
	Findings []Finding `json:"findings"`
	// Healthy are the components that are ok.
	Healthy []Finding      `json:"healthy"`
	Sources []SourceStatus `json:"sources"`
}

// report sorts the findings into it.
func report(all []Finding, sources []SourceStatus) Report {
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(slices.Index(States, b.State)-slices.Index(States, a.State), cmp.Compare(a.Source, b.Source), cmp.Compare(a.Component, b.Component), cmp.Compare(a.Rule, b.Rule))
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
		r.State = Unknown // silence is not health
	}
	return r
}
