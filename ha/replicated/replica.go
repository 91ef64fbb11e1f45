package replicated

import "fmt"

// Replica is the state of the replica of a guest's local disks on a host that the guest may fail over to. The guest's
// host maintains the replica (see appliance/daemon/replication) and reports its state.
//
//   - In sync: a write is acknowledged to the guest only after both hosts have it. The guest may start on either host.
//   - Out of sync: the replica has the data as of AtMs. The guest waits for DiskHost, unless an operator accepts the
//     outdated replica (UseReplica).
//
// Two rules keep this true. A host acknowledges a write that the replica lacks only after the cluster state shows the
// replica as out of sync. Each report names the index that it is based on, so a late report changes nothing.
type Replica struct {
	Host   string `json:"host,omitempty"`
	InSync bool   `json:"in_sync,omitempty"`
	// Consistent is true if the replica has been in sync and holds a consistent image of the disks as of AtMs.
	Consistent bool `json:"consistent,omitempty"`
	// AtMs is when InSync last changed, as Unix time in milliseconds. It is for display only.
	AtMs int64 `json:"at_ms,omitempty"`
	// Index is State.Index of the last change.
	Index uint64 `json:"index,omitempty"`
}

// ReportReplica is the report of a guest's host about the replica of the guest's disks on host To.
type ReportReplica struct {
	Host   string `json:"host"`
	Guest  string `json:"guest"`
	To     string `json:"to"`
	InSync bool   `json:"in_sync,omitempty"`
	// Epoch is Guest.Epoch and PrevIndex is Replica.Index, as the reporting host knew them.
	Epoch     uint64 `json:"epoch"`
	PrevIndex uint64 `json:"prev_index,omitempty"`
}

// UseReplica is an operator's decision to start a guest from its outdated replica after the guest's host was lost.
// All writes that the replica lacks are discarded.
type UseReplica struct {
	Guest string `json:"guest"`
}

func (s *State) reportReplica(c ReportReplica, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	if by.Name != c.Host {
		return refuse(NotAllowed, "%s cannot report on the disk replica of guest %s: only host %s can",
			by.Name, c.Guest, c.Host)
	}
	if g.Owner != c.Host || c.Epoch != g.Epoch || c.PrevIndex != g.Replica.Index {
		return refuse(Stale, "guest %s or its disk replica has changed since host %s made its report", c.Guest, c.Host)
	}
	if h := s.Hosts[c.To]; h.Role != Server || c.To == c.Host {
		return refuse(Malformed, "host %s cannot hold the disk replica of guest %s: want another server", c.To, c.Guest)
	}
	_, moving := s.Moves[c.Guest]
	if c.InSync && (moving || g.Replica.Host != c.To || !g.LocalDisk) {
		return refuse(Stale, "host %s is not the current replication target of guest %s", c.To, c.Guest)
	}
	before := g.Replica
	switch {
	case before.Host != c.To:
		g.Replica = Replica{Host: c.To}
	case c.InSync:
		g.Replica.InSync, g.Replica.Consistent, g.Replica.AtMs = true, true, by.AtMs
	case before.InSync:
		g.markReplicaStale(by)
	}
	g.Replica.Index = s.Index
	s.Guests[c.Guest] = g
	if before.InSync != c.InSync {
		kind, what := EventReplicaOutOfSync, "is no longer in sync: the guest cannot fail over to that host"
		if c.InSync {
			kind, what = EventReplicaInSync, "is in sync: the guest can fail over to that host"
		}
		text := fmt.Sprintf("the replica of guest %s's disks on host %s %s", c.Guest, c.To, what)
		s.note(by, Event{Kind: kind, Guest: c.Guest, Host: c.To, Text: text})
	}
	return nil
}

// markReplicaStale marks the replica as out of sync, because the guest's writes no longer reach it.
func (g *Guest) markReplicaStale(by Requester) {
	if g.Replica.InSync {
		g.Replica.InSync, g.Replica.AtMs = false, by.AtMs
	}
}

// replicaAtStart updates the replica state for a new instance of the guest on host.
//
// If host has the replica, a failover promotes it, and the previous host's disks become an outdated replica. A move
// overwrites it. If the instance starts on any other host, the replica is out of sync, because the two may differ by
// a write that was never acknowledged.
func (g *Guest) replicaAtStart(host string, index uint64, by Requester) {
	if g.Replica.Host == "" {
		return
	}
	takenOver := g.Replica.InSync && g.Replica.Host == host
	g.markReplicaStale(by)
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
		return refuse(NotAllowed, "%s has the role %s: discarding the latest writes of guest %s needs the role %s",
			by.Name, by.Role, c.Guest, roleMayForce)
	}
	for _, host := range sortedKeys(g.MayRun) {
		return refuse(MayStillRun,
			"guest %s may still run on host %s: before you use its outdated replica, "+
				"switch that host off and run `bumpless confirm-off %s`",
			c.Guest, host, host)
	}
	if !g.Replica.Consistent || g.DiskHost == "" || g.DiskHost == g.Replica.Host {
		return refuse(DiskElsewhere, "no other host has a complete replica of guest %s's disks: bring host %s back",
			c.Guest, g.DiskHost)
	}
	text := fmt.Sprintf("guest %s continues with its disk replica on host %s; newer writes on host %s are discarded",
		c.Guest, g.Replica.Host, g.DiskHost)
	s.note(by, Event{Kind: EventReplicaPromoted, Guest: c.Guest, Host: g.Replica.Host, Text: text})
	g.DiskHost, g.Replica = g.Replica.Host, Replica{Index: s.Index}
	s.Guests[c.Guest] = g
	s.Generation++
	return nil
}
