package api

import (
	"fmt"
	"slices"
	"time"
)

// PrepareDrain requests a standby for each guest of a host. Cancel and Resume withdraw the request.
var PrepareDrain = endpoint[HostRequest, Accepted](Route{
	Name: "host/prepare-drain", Effect: EffectOperate,
	Summary: "copy the memory of a host's guests to other servers, so that a later drain is quick",
})

// StandbyState is how far the standby of a guest has come.
type StandbyState string

// The states of a standby.
const (
	StandbyNone      StandbyState = "none"      // the guest should have a standby, but has none
	StandbyPreparing StandbyState = "preparing" // the other server starts the standby's instance
	StandbyCopying   StandbyState = "copying"   // the guest's memory is being copied
	StandbyWarm      StandbyState = "warm"      // a move has almost nothing left to send
	StandbyLagging   StandbyState = "lagging"   // the first copy is complete, but too much has changed since
	StandbyUnknown   StandbyState = "unknown"   // the report of the guest's host is missing or old
)

// StandbyStates lists the states of a standby.
var StandbyStates = []string{
	string(StandbyNone), string(StandbyPreparing), string(StandbyCopying), string(StandbyWarm), string(StandbyLagging),
	string(StandbyUnknown),
}

// Standby describes the copy of a guest's memory on another server.
type Standby struct {
	State StandbyState `json:"state"`
	// Host is the server that keeps the standby, or "" if there is none yet.
	Host string `json:"host,omitempty"`
	// Purpose states why the guest should have a standby. Reason explains the states none, lagging and unknown.
	Purpose string `json:"purpose"`
	Reason  string `json:"reason,omitempty"`
	// Report has the progress, the lag and the cost. It is set in the states copying, warm and lagging.
	Report *StandbyReport `json:"report,omitempty"`
}

// Summary returns the state in a few words, such as "warm" or "copying 40 %".
func (s Standby) Summary() string {
	if s.State == StandbyCopying && s.Report != nil {
		return fmt.Sprintf("copying %d %%", s.Report.CopiedPercent)
	}
	return string(s.State)
}

// Lag describes the memory that the standby lacks, and the time to send it. It is "" before the first copy is complete.
func (s Standby) Lag() string {
	if s.State == StandbyCopying || s.Report == nil {
		return ""
	}
	return fmt.Sprintf("%s, %s", Size(s.Report.LagBytes), Milliseconds(s.Report.LagMs))
}

// Cost describes the bit rate and the CPU time that the standby uses. It is "" if they are unknown.
func (s Standby) Cost() string {
	if s.Report == nil {
		return ""
	}
	return fmt.Sprintf("%.1f Mbit/s, %.0f %% of a core", s.Report.LinkBytesPerS*8/1e6, s.Report.CPUPercent)
}

// String describes the standby in one line.
func (s Standby) String() string {
	text := s.Summary()
	if s.Host != "" {
		text += " on " + s.Host
	}
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	if lag := s.Lag(); lag != "" {
		return fmt.Sprintf("%s (lag %s; cost %s)", text, lag, s.Cost())
	} else if s.Report != nil {
		return fmt.Sprintf("%s (cost %s)", text, s.Cost())
	}
	return text
}

// WithStandbys returns the guests that have a standby or should have one.
func (s Status) WithStandbys() []Guest {
	return slices.DeleteFunc(slices.Clone(s.Guests), func(g Guest) bool { return g.Standby == nil })
}

// EvacuationBasis states how reliable the time of an Evacuation is.
type EvacuationBasis string

// The bases of an Evacuation.
const (
	EvacuationFromStandbys EvacuationBasis = "standbys" // every guest has a warm standby, which reports its time
	EvacuationEstimated    EvacuationBasis = "estimate" // the time follows from the guests' sizes and the link's rate
	EvacuationUnknown      EvacuationBasis = "unknown"
)

// Evacuation predicts how long it would take to move all guests off a server now.
type Evacuation struct {
	Basis EvacuationBasis `json:"basis"`
	// TimeS is the time until the last guest runs elsewhere, in seconds. It is 0 if it is unknown.
	TimeS float64 `json:"time_s"`
	// Reason states what the time is based on, or why it is unknown.
	Reason string `json:"reason"`
}

// Summary returns the time in a few words, such as "0.3 s", "about 40 s" or "unknown".
func (e Evacuation) Summary() string {
	switch e.Basis {
	case EvacuationFromStandbys:
		return fmt.Sprintf("%.1f s", e.TimeS)
	case EvacuationEstimated:
		return fmt.Sprintf("about %.0f s", e.TimeS)
	}
	return "unknown"
}

// String returns the time and its reason.
func (e Evacuation) String() string { return e.Summary() + " (" + e.Reason + ")" }

// AlarmStandbyNotWarm is raised for a guest whose standby is overdue or lags too far behind.
var AlarmStandbyNotWarm = defineAlarm(AlarmType{
	ID:       "standby.not-warm",
	Priority: PriorityLow,
	On:       10 * time.Second,
	Off:      2 * time.Second,
	HiddenBy: []AlarmID{AlarmNoLeader, AlarmHostUnreachable},
	Title: "A guest should have a warm standby, but has had none for longer than the copy takes, or its standby " +
		"lags far behind. A server or a replica that is missing has its own alarm.",
	Consequence: "A move of the guest takes seconds or minutes. The guest is not affected, and it can still fail over.",
	Remedy:      "Remove the cause that the alarm's text gives, or set `standby: off` for the guest.",
})
