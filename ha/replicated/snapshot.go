package replicated

import "fmt"

// RequestSnapshot is a user's request to take, restore or remove a snapshot of a guest's disks. Apply only validates
// and records the request. A host then performs it on the disk images.
type RequestSnapshot struct {
	Guest  string         `json:"guest"`
	Change SnapshotChange `json:"change"`
	Name   string         `json:"name"` // name of the snapshot
}

// SnapshotChange is the operation that a RequestSnapshot asks for.
type SnapshotChange string

// Values of RequestSnapshot.Change.
const (
	TakeSnapshot    SnapshotChange = "take"
	RestoreSnapshot SnapshotChange = "restore"
	RemoveSnapshot  SnapshotChange = "remove"
)

// RunningSnapshot identifies a snapshot of a running guest, from its request until the guest's host reports that the
// guest is no longer interrupted by it.
type RunningSnapshot struct {
	Instance uint64 `json:"instance"` // epoch of the instance
	Index    uint64 `json:"index"`    // State.Index of the request
}

// EndSnapshot is the report of a guest's host that the snapshot with the given RunningSnapshot.Index no longer
// interrupts the guest, and never will again.
type EndSnapshot struct {
	Guest string `json:"guest"`
	Index uint64 `json:"index"`
}

// TakesSnapshot reports whether a snapshot may be interrupting the guest's current instance.
func (g Guest) TakesSnapshot() bool {
	return g.Snapshot.Index != 0 && g.Snapshot.Instance == g.Instance && g.hasInstance()
}

func (s *State) endSnapshot(c EndSnapshot, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	switch {
	case !ok:
		return UnknownGuest(c.Guest)
	case by.Name != g.Owner:
		return refuse(NotAllowed, "%s cannot end the snapshot of guest %s: only the guest's host can", by.Name, c.Guest)
	case c.Index != g.Snapshot.Index:
		return refuse(Stale, "the snapshot of guest %s has already ended", c.Guest)
	}
	g.Snapshot = RunningSnapshot{}
	s.Guests[c.Guest] = g
	return nil
}

func (s *State) requestSnapshot(c RequestSnapshot, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if m, moving := s.Moves[c.Guest]; moving {
		return refuse(Moving, "guest %s is being moved to %s (move %s): try again when the move has ended",
			c.Guest, m.To, m.ID)
	}
	what := ""
	switch c.Change {
	case TakeSnapshot:
		what = "snapshot %s of guest %s's disks requested"
		if g.TakesSnapshot() {
			return refuse(Busy, "another snapshot of guest %s is being taken: try again in a few seconds", c.Guest)
		}
		if g.hasInstance() {
			g.Snapshot = RunningSnapshot{Instance: g.Instance, Index: s.Index}
			s.Guests[c.Guest] = g
		}
	case RemoveSnapshot:
		what = "removal of snapshot %s of guest %s's disks requested"
	case RestoreSnapshot:
		what = "restore of snapshot %s to guest %s's disks requested"
		if g.WantRunning || len(g.MayRun) > 0 {
			return refuse(MayStillRun, "guest %s runs, or may still run: run `bumpless stop %s` first",
				c.Guest, c.Guest)
		}
	default:
		return refuse(Malformed, "unknown snapshot operation %q: want take, restore or remove", c.Change)
	}
	if c.Change != TakeSnapshot && by.Role != roleMayForce {
		return refuse(NotAllowed, "%s has the role %s: discarding disk data of guest %s needs the role %s",
			by.Name, by.Role, c.Guest, roleMayForce)
	}
	kind := map[SnapshotChange]EventKind{
		TakeSnapshot:    EventSnapshotRequested,
		RestoreSnapshot: EventSnapshotRestoreRequested,
		RemoveSnapshot:  EventSnapshotRemovalRequested,
	}[c.Change]
	s.note(by, Event{Kind: kind, Guest: c.Guest, Text: fmt.Sprintf(what, c.Name, c.Guest)})
	return nil
}
