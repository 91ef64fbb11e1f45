package replicated

import "bumpless/ha/plan"

// Event records one request or decision in the cluster state. Fields that do not apply to its Kind are empty.
type Event struct {
	// Index is State.Index of the command that caused the event.
	Index uint64    `json:"index"`
	By    Requester `json:"by"`
	Kind  EventKind `json:"kind"`
	Guest string    `json:"guest,omitempty"`
	Host  string    `json:"host,omitempty"`
	// Move, From and To are set in the events of a move.
	Move string `json:"move,omitempty"`
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Cause is set in EventGuestAssigned and in the events of a move.
	Cause plan.Cause `json:"cause,omitempty"`
	// Outcome is set in EventMoveFinished.
	Outcome Outcome `json:"outcome,omitempty"`
	// Proof is set in EventHostGone.
	Proof Proof `json:"proof,omitempty"`
	// Health is set in EventHostHealth.
	Health plan.HealthState `json:"health,omitempty"`
	// Text describes the event to operators. No code reads it.
	Text string `json:"text"`
}

// EventKind is the stable name of a kind of event.
type EventKind string

// The kinds of events.
const (
	EventConfigChanged      EventKind = "config-changed"
	EventTimingSettled      EventKind = "timing-settled"
	EventLevelRaised        EventKind = "level-raised"
	EventSiteBootstrapped   EventKind = "site-bootstrapped"
	EventSiteRecovered      EventKind = "site-recovered"
	EventCertificateRevoked EventKind = "certificate-revoked"

	EventHostConfigured EventKind = "host-configured"
	EventHostAdded      EventKind = "host-added"
	EventHostRemoved    EventKind = "host-removed"
	EventHostReplaced   EventKind = "host-replaced"
	EventHostBooted     EventKind = "host-booted"
	EventHostDraining   EventKind = "host-draining"
	EventHostDrained    EventKind = "host-drained"
	EventHostResumed    EventKind = "host-resumed"
	EventHostAsleep     EventKind = "host-asleep"
	EventHostWaking     EventKind = "host-waking"
	EventHostHealth     EventKind = "host-health"
	EventHostGone       EventKind = "host-gone"

	EventGuestDefined     EventKind = "guest-defined"
	EventGuestRemoved     EventKind = "guest-removed"
	EventStartRequested   EventKind = "start-requested"
	EventStopRequested    EventKind = "stop-requested"
	EventRestartRequested EventKind = "restart-requested"
	EventPauseRequested   EventKind = "pause-requested"
	EventUnpauseRequested EventKind = "unpause-requested"
	EventGuestAssigned    EventKind = "guest-assigned"
	EventGuestStopped     EventKind = "guest-stopped"
	EventIsolationChanged EventKind = "isolation-changed"

	EventMoveBegun    EventKind = "move-begun"
	EventMoveReady    EventKind = "move-ready"
	EventMoveInDoubt  EventKind = "move-in-doubt"
	EventMoveFinished EventKind = "move-finished"

	EventReplicaInSync            EventKind = "replica-in-sync"
	EventReplicaOutOfSync         EventKind = "replica-out-of-sync"
	EventReplicaPromoted          EventKind = "replica-promoted"
	EventSnapshotRequested        EventKind = "snapshot-requested"
	EventSnapshotRestoreRequested EventKind = "snapshot-restore-requested"
	EventSnapshotRemovalRequested EventKind = "snapshot-removal-requested"

	EventDrillBegun    EventKind = "drill-begun"
	EventDrillOrphaned EventKind = "drill-orphaned"
	EventDrillEnded    EventKind = "drill-ended"
)

// note appends e to the ring of events.
func (s *State) note(by Requester, e Event) {
	e.Index, e.By, e.Text = s.Index, by, Clip(e.Text)
	s.Events = append(s.Events, e)
	if len(s.Events) > MaxEvents {
		s.Events = s.Events[len(s.Events)-MaxEvents:]
	}
}

// event returns an event of move m.
func (m Move) event(kind EventKind, text string) Event {
	return Event{
		Kind:    kind,
		Guest:   m.Guest,
		Move:    m.ID,
		From:    m.From,
		To:      m.To,
		Cause:   m.Cause,
		Outcome: m.Outcome,
		Text:    text,
	}
}
