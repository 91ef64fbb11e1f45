package api

import (
	"slices"

	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Endpoints for the acceptance report. Between the two requests, the client runs the drills.
var (
	BeginAcceptance = endpoint[Nothing, AcceptanceStart](Route{
		Name: "acceptance/begin", Effect: EffectRead,
		Summary: "mark the point from which an acceptance report lists the drills",
	})
	WriteAcceptance = endpoint[AcceptanceRequest, AcceptanceWritten](Route{
		Name: "acceptance/write", Effect: EffectOperate,
		Summary: "check all hosts, bays and alarms, and write a signed acceptance report",
	})
)

// AcceptanceStart marks the start of a commissioning.
type AcceptanceStart struct {
	AtMs int64 `json:"at_ms"` // wall clock, since 1970
	// Newest maps each chain of records to its highest number. The hosts' clocks may differ, so no time can replace it.
	Newest map[string]int `json:"newest"`
	// Revision is the revision of the configuration.
	Revision int `json:"revision"`
	// Signature is a host's signature of the other fields. Without it, a client could choose which drills count.
	Signature evidence.Signature `json:"signature"`
}

// AcceptanceRequest asks for an acceptance report. The host gathers all facts itself, and lists every drill since
// Start. The client only explains why the other drills did not run.
type AcceptanceRequest struct {
	Start   AcceptanceStart `json:"start"`
	Omitted []OmittedDrill  `json:"omitted,omitempty"`
	Reason  string          `json:"reason,omitempty"`
}

// OmittedDrill is a drill that has not run.
type OmittedDrill struct {
	Drill  string `json:"drill"` // see DrillRequest.Name
	Reason string `json:"reason"`
	// Skipped is true if the site does not allow the drill, or the user has left it out. Otherwise the drill should have
	// run, and the report cannot pass.
	Skipped bool `json:"skipped,omitempty"`
}

// AcceptanceWritten is the response to an AcceptanceRequest.
type AcceptanceWritten struct {
	Record string `json:"record"` // the ID of the report
	// Records lists the IDs of all records since the start, including the report.
	Records []string `json:"records"`
}

// Drills returns each kind of drill for each of its possible targets, the least disruptive first.
func (s Status) Drills() (list []DrillRequest) {
	for _, k := range DrillKinds {
		for _, g := range s.Guests {
			if k.OfGuest && g.WantRunning {
				list = append(list, DrillRequest{Kind: k.Name, Target: g.Name})
			}
		}
		for _, h := range s.Hosts {
			if !k.OfGuest && h.Role == replicated.Server && h.Service != plan.Removed {
				list = append(list, DrillRequest{Kind: k.Name, Target: h.Name})
			}
		}
	}
	return list
}

// AcceptanceResult returns what the alarm means for an acceptance report. A standing alarm fails the report, unless its
// priority is low, or its priority is high and a user has acknowledged it. A latched alarm reports a past event, such
// as a drill.
func (a Alarm) AcceptanceResult() evidence.CheckResult {
	if a.Latched || a.Clearing || a.Priority == PriorityLow || a.Priority == PriorityHigh && a.Acknowledged != nil {
		return evidence.CheckRemark
	}
	return evidence.CheckFailed
}

// BlockAcceptance reports whether one of the alarms fails an acceptance report.
func (l AlarmList) BlockAcceptance() bool {
	return slices.ContainsFunc(l.Alarms, func(a Alarm) bool { return a.AcceptanceResult() == evidence.CheckFailed })
}
