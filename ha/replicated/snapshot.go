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
