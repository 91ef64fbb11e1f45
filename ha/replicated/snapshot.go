package replicated

import "fmt"

// RequestSnapshot is a person's order about a snapshot of a guest's disks. A host carries it out,
// on the images themselves; the log judges it, and keeps who gave it.
type RequestSnapshot struct {
	Guest  string         `json:"guest"`
	Change SnapshotChange `json:"change"`
	Name   string         `json:"name"` // of the snapshot
}

// SnapshotChange is what is done with a snapshot.
type SnapshotChange string

// Changes of an RequestSnapshot.
const (
	TakeSnapshot    SnapshotChange = "take"
	RestoreSnapshot SnapshotChange = "restore"
	RemoveSnapshot  SnapshotChange = "remove"
)

func (s *State) orderSnapshot(c RequestSnapshot, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if m, moving := s.Moves[c.Guest]; moving {
		return refuse(Moving, "guest %s is being moved to %s (move %s): order it when the move has ended", c.Guest, m.To, m.ID)
	}
	what := ""
	switch c.Change {
	case TakeSnapshot:
		what = "a snapshot %s of guest %s's disks ordered"
	case RemoveSnapshot:
		what = "snapshot %s of guest %s's disks ordered to be removed"
	case RestoreSnapshot:
		what = "snapshot %s ordered to be guest %s's disks again"
		if g.WantRunning || len(g.MayRun) > 0 {
			return refuse(MayStillRun, "guest %s runs, or may still run: `bumpless stop %s` first", c.Guest, c.Guest)
		}
	default:
		return refuse(Malformed, "change %q of a snapshot: want take, restore or remove", c.Change)
	}
	if c.Change != TakeSnapshot && by.Role != roleMayForce {
		return refuse(NotAllowed, "%s has the role %s: to give up what guest %s's disks hold needs the role %s", by.Name, by.Role, c.Guest, roleMayForce)
	}
	kind := map[SnapshotChange]EventKind{
		TakeSnapshot:    EventSnapshotRequested,
		RestoreSnapshot: EventSnapshotRestoreRequested,
		RemoveSnapshot:  EventSnapshotRemovalRequested,
	}[c.Change]
	s.note(by, Event{Kind: kind, Guest: c.Guest, Text: fmt.Sprintf(what, c.Name, c.Guest)})
	return nil
}
