package replicated

import (
	"fmt"

	"bumpless/ha/plan"
)

// FaultKind is a way in which an instance fails, other than the unexpected exit of its process.
type FaultKind string

// The kinds of faults.
const (
	FaultSilent   FaultKind = "silent"   // the guest's streams or heartbeat have stopped
	FaultWatchdog FaultKind = "watchdog" // the guest's own watchdog device has expired
	FaultHung     FaultKind = "hung"     // the guest has been silent for so long that its host restarts it
	FaultPanic    FaultKind = "panic"    // the guest's kernel has panicked, so its host restarts it
	FaultLease    FaultKind = "lease"    // the guest's host has lost its lease, so it kills the guest
)

// faultKinds maps each kind of guest fault to the event that records it, and to the cause that is recorded for the
// restart if the host kills the guest for that fault.
var faultKinds = map[FaultKind]struct {
	event EventKind
	text  string
	cause plan.Cause
}{
	FaultSilent:   {EventGuestSilent, "is silent", ""},
	FaultWatchdog: {EventGuestWatchdog, "has let its watchdog expire", ""},
	FaultHung:     {EventGuestHung, "has hung and will be restarted", plan.CauseHang},
	FaultPanic:    {EventGuestPanicked, "has panicked and will be restarted", plan.CausePanic},
	FaultLease: {EventGuestKilled, "was killed, because the host had lost contact with the leader",
		plan.CauseLeaseLost},
}

// Fatal reports whether the host ends an instance with this fault.
func (k FaultKind) Fatal() bool { return faultKinds[k].cause != "" }

// Fault is one occurrence of a fault in the instance with the given epoch.
type Fault struct {
	Epoch uint64    `json:"epoch"`
	Kind  FaultKind `json:"kind"`
	// ID distinguishes occurrences of the same kind. The host chooses it.
	ID int64 `json:"id"`
	// Replaced is true if the host has since started the guest again with the same epoch, without a quorum.
	Replaced bool `json:"replaced,omitempty"`
}

// ReportFault is a host's report that its instance of a guest has failed. It records an event, and determines the
// cause of the restart that follows. It neither starts nor stops anything.
type ReportFault struct {
	Guest string `json:"guest"`
	Fault
	Detail string `json:"detail,omitempty"`
}

// LacksFault reports whether fault f is still missing from g's record, so that a ReportFault command would add it.
func (g Guest) LacksFault(f Fault) bool {
	return f.Epoch == g.Instance && f != g.Fault && (f.Replaced || g.faultCause() == "")
}

// faultCause returns the cause of the next start if the host ends the current instance because of a fault, or "".
func (g Guest) faultCause() plan.Cause {
	if g.Fault.Epoch != g.Instance || g.Fault.Replaced {
		return ""
	}
	return faultKinds[g.Fault.Kind].cause
}

func (s *State) reportFault(c ReportFault, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	kind, valid := faultKinds[c.Kind]
	switch {
	case !ok:
		return UnknownGuest(c.Guest)
	case !valid:
		return refuse(Malformed, "%.40q is not a kind of fault", c.Kind)
	case by.Role != RoleHost || by.Name != g.Owner:
		return refuse(NotAllowed, "%s cannot report a fault of guest %s: only the guest's host can", by.Name, g.Name)
	case c.Epoch != g.Instance:
		return staleEpoch(g, c.Epoch)
	case !g.LacksFault(c.Fault):
		return nil
	}
	noted := g.Fault.Epoch == c.Epoch && g.Fault.Kind == c.Kind && g.Fault.ID == c.ID
	g.Fault = c.Fault
	s.Guests[g.Name] = g
	if noted {
		return nil
	}
	text := fmt.Sprintf("guest %s on host %s %s", g.Name, g.Owner, kind.text)
	if c.Detail != "" {
		text += ": " + c.Detail
	}
	s.note(by, Event{Kind: kind.event, Guest: g.Name, Host: g.Owner, Text: text})
	return nil
}
