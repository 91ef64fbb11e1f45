package health

import (
	"slices"
)

// Acceptance is an operator's decision to tolerate one hardware problem at its current severity. It no longer applies
// once the problem gets worse.
type Acceptance struct {
	Rule, Component string
	// State is the worst state that is tolerated.
	State State
	// Count is the highest tolerated value for a health rule that counts damage, such as errors or bad sectors. Other
	// rules ignore it.
	Count int
}

// damageUnits are the units of the rules that count damage. Other values, such as temperatures, fluctuate.
var damageUnits = []string{"errors", "sectors", "pages", "lanes"}

// Accept returns the Acceptance that tolerates f as it is now.
func Accept(f Finding) Acceptance {
	a := Acceptance{Rule: f.Rule, Component: f.Component, State: f.State}
	if slices.Contains(damageUnits, f.Unit) {
		a.Count = int(f.Value)
	}
	return a
}

func (a Acceptance) covers(f Finding) bool {
	return a.Rule == f.Rule && a.Component == f.Component && Worse(a.State, f.State) == a.State &&
		Accept(f).Count <= a.Count
}

// Tolerating returns a copy of the health report in which the findings that operators have accepted in list are moved
// to Accepted. It recomputes State without them.
func (r Report) Tolerating(list []Acceptance) Report {
	if len(r.Findings) == 0 {
		return r
	}
	all := r.Findings
	r.State, r.Findings = OK, []Finding{}
	for _, f := range all {
		if slices.ContainsFunc(list, func(a Acceptance) bool { return a.covers(f) }) {
			r.Accepted = append(r.Accepted, f)
		} else {
			r.State, r.Findings = Worse(r.State, f.State), append(r.Findings, f)
		}
	}
	if len(r.Findings) == 0 && len(r.Healthy) == 0 {
		r.State = Unknown // no reading shows that the host is healthy
	}
	return r
}
