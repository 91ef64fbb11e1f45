package api

import (
	"fmt"
	"strings"

	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

// GroupStatus is the state of a redundancy group, and so of the bay that the group protects.
type GroupStatus struct {
	Name  string     `json:"name"`
	State GroupState `json:"state"`
	// Able is the number of members that are able to trip. Members is the number of all members, including stopped
	// guests and partners outside the site.
	Able    int `json:"able"`
	Members int `json:"members"`
	// Guests lists the names of the group's guests.
	Guests []string `json:"guests"`
	// Reason names each member that is not able to trip, and why. It is "" if the group is protected.
	Reason string `json:"reason,omitempty"`
	// Unsupervised lists the guests that have neither streams nor a heartbeat. They count as able while they run.
	Unsupervised []string `json:"unsupervised,omitempty"`
}

// GroupState is how well a bay is protected.
type GroupState string

// The states of a redundancy group.
const (
	GroupProtected   GroupState = "protected"   // every member is able to trip
	GroupDegraded    GroupState = "degraded"    // some members are able to trip, but not all
	GroupUnprotected GroupState = "unprotected" // every member is known to be unable to trip
	GroupUnknown     GroupState = "unknown"     // no member is known to be able to trip, but one may be
)

// String returns the state in one line, such as "bay-1: PROTECTED (2 of 2)".
func (g GroupStatus) String() string {
	text := fmt.Sprintf("%s: %s (%d of %d)", g.Name, strings.ToUpper(string(g.State)), g.Able, g.Members)
	if g.Reason != "" {
		text += ": " + g.Reason
	}
	if len(g.Unsupervised) > 0 {
		text += "; unsupervised: " + strings.Join(g.Unsupervised, ", ")
	}
	return text
}

// Condition states whether a guest is able to trip and, if it is not, the kind of obstacle.
type Condition string

// The conditions of a guest.
const (
	ConditionAble        Condition = "able"         // the guest runs, and its streams and heartbeat are in order
	ConditionImpaired    Condition = "impaired"     // a stream is late, lost or invalid, or a heartbeat is missing
	ConditionSilent      Condition = "silent"       // none of the guest's streams reaches the station bus
	ConditionStarting    Condition = "starting"     // the guest is booting and has not sent its streams yet
	ConditionPanicked    Condition = "panicked"     // the guest's kernel has reported a panic
	ConditionHalted      Condition = "halted"       // the hypervisor has halted the guest's vCPUs
	ConditionDown        Condition = "down"         // the guest should run, but has no instance
	ConditionStartFailed Condition = "start-failed" // the guest's host cannot start it
	ConditionStopped     Condition = "stopped"      // a user has stopped the guest, or it is shutting down
	ConditionUnknown     Condition = "unknown"      // no server can observe the guest
)

// GuestsReport is what one server observes of the site's guests. It is part of a HostReport, so that a
// witness and a host without a quorum know it too. Its size is bounded by the number of guests and by
// MaxStreamFaults.
type GuestsReport struct {
	// CutOff is the reason why the server has no working port to the station bus, or "" if it has one.
	CutOff string `json:"cut_off,omitempty"`
	// QuietMs is the time since the server last received GOOSE or Sampled Values from the station bus.
	QuietMs int64 `json:"quiet_ms"`
	// Guests has an entry for each guest that has streams, or an instance on the server.
	Guests map[string]GuestReport `json:"guests"`
}

// GuestReport is what one server observes of one guest.
type GuestReport struct {
	// Streams describes the guest's own streams, and Partner its external partner's streams.
	Streams StreamsReport `json:"streams,omitzero"`
	Partner StreamsReport `json:"partner,omitzero"`
	// Epoch and Status describe the guest's instance on the server. Status is "" if there is none.
	Epoch  uint64       `json:"epoch,omitempty"`
	Status agent.Status `json:"status,omitempty"`
	// StartError is the reason why the instance with that epoch could not be started.
	StartError string `json:"start_error,omitempty"`
	// Booting is true if the instance is within its boot time and has not yet published all its streams.
	Booting bool `json:"booting,omitempty"`
	// BootedMs is how long ago the instance finished booting, in milliseconds. It is 0 if that was not recently.
	BootedMs int64 `json:"booted_ms,omitempty"`
	// Heartbeat is set if the instance's heartbeat is not on time.
	Heartbeat *StreamFault `json:"heartbeat,omitempty"`
}

// MaxStreamFaults is the maximum length of StreamsReport.Faults.
const MaxStreamFaults = 4

// StreamsReport describes the streams of one publisher as one server receives them.
type StreamsReport struct {
	// Count is the number of supervised streams. Overdue is the number of those whose next frame is overdue.
	Count   int `json:"count"`
	Overdue int `json:"overdue,omitempty"`
	// Faults lists the streams that are not on time, the longest-lasting first.
	Faults []StreamFault `json:"faults,omitempty"`
}

// StreamFault describes a stream or a heartbeat that is not on time.
type StreamFault struct {
	Kind   deadline.Kind  `json:"kind"`
	Ref    string         `json:"ref"`
	State  deadline.State `json:"state"`
	Reason string         `json:"reason"`
	// Overdue is true if the next frame has missed its deadline.
	Overdue bool `json:"overdue,omitempty"`
	// ForMs is how long the state has lasted. MissingMs is the time that the missing samples cover, if the stream is
	// late because of them.
	ForMs     int64 `json:"for_ms"`
	MissingMs int64 `json:"missing_ms,omitempty"`
}

// String describes the fault to operators.
func (f StreamFault) String() string {
	switch {
	case f.Kind == deadline.Heartbeat:
		return fmt.Sprintf("its heartbeat is %s: %s", f.State, f.Reason)
	case f.Ref == "": // the publisher's streams are not known
		return f.Reason
	}
	return fmt.Sprintf("%s stream %s is %s: %s", f.Kind, f.Ref, f.State, f.Reason)
}
