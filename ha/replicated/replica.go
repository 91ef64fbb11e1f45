package replicated

import "fmt"

// Replica is a second copy of a guest's local disks, on a host that may take the guest over.
// The guest's host keeps it (package appliance/daemon/replication) and says here how it is.
//
//   - In sync: a write is answered to the guest only when both hosts have it. So the guest may
//     be started on either.
//   - Not in sync: it is as old as AtMs says, and the guest waits for DiskHost, unless a person
//     says that the old copy will do (UseReplica).
//
// The order of things keeps that true. A host answers no write that the replica lacks before
// the log says that the replica is not in sync. A report names the entry that it was made
// upon, so that one which is entered late changes nothing.
type Replica struct {
	Host   string `json:"host,omitempty"`
	InSync bool   `json:"in_sync,omitempty"`
	// Consistent: it has been in sync, and is the disks as they were at AtMs.
	Consistent bool `json:"consistent,omitempty"`
	// AtMs is wall-clock time, for people: since then it is in sync, or is not any more.
	AtMs int64 `json:"at_ms,omitempty"`
	// Index is State.Index of the last change.
	Index uint64 `json:"index,omitempty"`
}

// ReportReplica is the word of a guest's host about the replica of its disks on host To.
type ReportReplica struct {
	Host   string `json:"host"`
	Guest  string `json:"guest"`
	To     string `json:"to"`
	InSync bool   `json:"in_sync,omitempty"`
	// Epoch is Guest.Epoch, and Was is Replica.Index, as the host knew them.
	Epoch     uint64 `json:"epoch"`
	PrevIndex uint64 `json:"prev_index,omitempty"`
}

// UseReplica is a person's word that a guest, whose host is lost, shall go on with the old
// copy of its disks. What it wrote since is given up.
type UseReplica struct {
	Guest string `json:"guest"`
}

func (s *State) reportReplica(c ReportReplica, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if by.Name != c.Host {
		return refuse(NotAllowed, "%s cannot say how the copy of guest %s's disks is: only host %s can", by.Name, c.Guest, c.Host)
	}
	if g.Owner != c.Host || c.Epoch != g.Epoch || c.PrevIndex != g.Replica.Index {
		return refuse(Stale, "the place of guest %s or the copy of its disks has changed since host %s looked", c.Guest, c.Host)
	}
	if h := s.Hosts[c.To]; h.Role != Server || c.To == c.Host {
		return refuse(Malformed, "host %s cannot have the copy of guest %s's disks: want another server", c.To, c.Guest)
	}
	_, moving := s.Moves[c.Guest]
	if c.InSync && (moving || g.Replica.Host != c.To || !g.LocalDisk) {
		return refuse(Stale, "host %s was not the one that the disks of guest %s are copied to", c.To, c.Guest)
	}
	before := g.Replica
	switch {
	case before.Host != c.To:
		g.Replica = Replica{Host: c.To}
	case c.InSync:
		g.Replica.InSync, g.Replica.Consistent, g.Replica.AtMs = true, true, by.AtMs
	case before.InSync:
		g.replicaAges(by)
	}
	g.Replica.Index = s.Index
	s.Guests[c.Guest] = g
	if before.InSync != c.InSync {
		kind, what := EventReplicaOutOfSync, "is not in sync any more"
		if c.InSync {
			kind, what = EventReplicaInSync, "is in sync: the guest can be taken over there"
		}
		s.note(by, Event{Kind: kind, Guest: c.Guest, Host: c.To, Text: fmt.Sprintf("the copy of guest %s's disks on host %s %s", c.Guest, c.To, what)})
	}
	return nil
}

// replicaAges: the guest's writes do not reach the replica from now on.
func (g *Guest) replicaAges(by Requester) {
	if g.Replica.InSync {
		g.Replica.InSync, g.Replica.AtMs = false, by.AtMs
	}
}

// replicaAtStart says what a new copy of the guest on the host makes of the replica. There the
// replica becomes the disks, or is written over by a move; what the former host has is as old
// as this start. Elsewhere the new copy begins with what the last one left: the replica may
// have a write that was never answered, or lack it.
func (g *Guest) replicaAtStart(host string, index uint64, by Requester) {
	if g.Replica.Host == "" {
		return
	}
	takenOver := g.Replica.InSync && g.Replica.Host == host
	g.replicaAges(by)
	switch {
	case takenOver && len(g.MayRun) == 0:
		g.Replica = Replica{Host: g.DiskHost, Consistent: true, AtMs: by.AtMs}
	case g.Replica.Host == host:
		g.Replica = Replica{}
	}
	g.Replica.Index = index
}

func (s *State) useReplica(c UseReplica, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if by.Role != roleMayForce {
		return refuse(NotAllowed, "%s has the role %s: to give up what guest %s wrote needs the role %s", by.Name, by.Role, c.Guest, roleMayForce)
	}
	for _, host := range sortedKeys(g.MayRun) {
		return refuse(MayStillRun, "guest %s may still run on host %s: an old copy of its disks is used only when that host is proved off", c.Guest, host)
	}
	if !g.Replica.Consistent || g.DiskHost == "" || g.DiskHost == g.Replica.Host {
		return refuse(DiskElsewhere, "no other host has a whole copy of guest %s's disks: bring host %s back", c.Guest, g.DiskHost)
	}
	s.note(by, Event{Kind: EventReplicaPromoted, Guest: c.Guest, Host: g.Replica.Host, Text: fmt.Sprintf("guest %s goes on with the copy of its disks on host %s; what it wrote on host %s since is given up", c.Guest, g.Replica.Host, g.DiskHost)})
	g.DiskHost, g.Replica = g.Replica.Host, Replica{Index: s.Index}
	s.Guests[c.Guest] = g
	s.Generation++
	return nil
}
