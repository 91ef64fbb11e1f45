package replicated

import (
	"cmp"
	"fmt"

	"bumpless/ha/plan"
)

// Replica is the state of the replica of a guest's local disks on another host. The guest's host maintains the replica
// (see appliance/daemon/storage/replication) and reports its state.
//
//   - Proved: the replica has every acknowledged write. The guest may start on either host.
//   - In sync, but not proved: the guest's host may run without a lease, and may then acknowledge writes that the
//     cluster state does not learn of. The guest can move to the replica, but starts on it only by UseReplica. A
//     replica with a flaw is never proved either (State.ReplicaFlaw).
//   - Out of sync: the replica has the data as of AtMs. The guest waits for DiskHost, unless an operator accepts the
//     outdated replica (UseReplica).
//
// Two rules keep this true. A host acknowledges a write that the replica lacks only if MayWriteAlone allows it. Each
// report names the index that it is based on, so a late report changes nothing.
type Replica struct {
	Host string `json:"host,omitempty"`
	// InSync is true if the guest's host has last reported that every write reaches the replica.
	InSync bool `json:"in_sync,omitempty"`
	// Proved is true if InSync is, and if the guest's host cannot acknowledge a write that the replica lacks before the
	// cluster state shows the replica as out of sync.
	Proved bool `json:"proved,omitempty"`
	// Consistent is true if the replica has been in sync and holds a consistent image of the disks as of AtMs.
	Consistent bool `json:"consistent,omitempty"`
	// Differs is true if a scrub has found blocks in which the replica differs from the disks. One of the two images is
	// damaged, so the flag stays set when a move exchanges their roles.
	Differs bool `json:"differs,omitempty"`
	// Generation is the lowest generation that the marks of a consistent replica can have.
	Generation uint64 `json:"generation,omitempty"`
	// AtMs is when InSync last changed, as Unix time in milliseconds. It is for display only.
	AtMs int64 `json:"at_ms,omitempty"`
	// Index is State.Index of the last change.
	Index uint64 `json:"index,omitempty"`
}

// ReportReplica is the report of a guest's host about the replica of the guest's disks on host To. A report with
// InSync states that the replica has every write that was acknowledged so far.
type ReportReplica struct {
	Host   string `json:"host"`
	Guest  string `json:"guest"`
	To     string `json:"to"`
	InSync bool   `json:"in_sync,omitempty"`
	// Generation is the generation that the replica's marks durably have. It is used only with InSync.
	Generation uint64 `json:"generation,omitempty"`
	// Differs is the new value of Replica.Differs. It is used only with InSync.
	Differs bool `json:"differs,omitempty"`
	// Stopped is true if the guest had no instance in the cluster state on which the report is based.
	Stopped bool `json:"stopped,omitempty"`
	// Epoch is Guest.Epoch and PrevIndex is Replica.Index, as the reporting host knew them.
	Epoch     uint64 `json:"epoch"`
	PrevIndex uint64 `json:"prev_index,omitempty"`
}

// UseReplica is an operator's decision to start a guest from a replica that is not proved to be in sync, after the
// guest's host or its image was lost. All writes that the replica lacks are given up.
type UseReplica struct {
	Guest string `json:"guest"`
}

// Writer describes a guest's instance whose write has not reached the replica.
type Writer struct {
	Host, Guest string
	Epoch       uint64 // epoch of the instance
	// RunsIsolated is true if the instance is flagged to keep running without a lease. It must have been observed after
	// the host's last report that the replica is in sync.
	RunsIsolated bool
	// Waited is true if the host has tried for as long as a write may wait to report the replica as out of sync.
	Waited bool
	// CaughtUp is true if the daemon has had a lease, and has applied the Raft log up to the index of that lease.
	CaughtUp bool
	// ReportedAt is the State.Index on which the daemon's last report that the replica is in sync was based, or 0. A
	// daemon that finds the instance running uses the index at which it first caught up, because an earlier daemon may
	// have made such a report.
	ReportedAt uint64
}

// MayWriteAlone reports whether w's host may now acknowledge a write that the replica lacks. If it may not, the write
// must wait. After such a write, the host must report the replica as out of sync as soon as it can, and must not report
// it as in sync before it has resynchronised it.
func (s State) MayWriteAlone(w Writer) bool {
	if w.RunsIsolated && w.Waited {
		return true // the replica of such an instance is never proved
	}
	g := s.Guests[w.Guest]
	return w.CaughtUp && g.Owner == w.Host && g.Instance == w.Epoch && !g.Replica.InSync && g.Replica.Index > w.ReportedAt
}

// AwaitsSyncReport reports whether a host whose replica on host to is in sync should propose ReportReplica. That is
// also the case after the guest's failover policy has become Auto, because only a new report proves the replica.
func (g Guest) AwaitsSyncReport(to string) bool {
	return g.Replica.Host != to || !g.Replica.InSync || !g.Replica.Proved && g.provesReplica()
}

// ReplicaReady reports whether the replica is in sync, and is also proved if the guest's failover policy allows that.
// It is the condition to show to operators and to wait for.
func (g Guest) ReplicaReady() bool {
	return g.Replica.InSync && (g.Replica.Proved || g.Rights().Exceeds(plan.Auto) || len(g.MayRun) == 0 || g.flaw() != "")
}

// provesReplica reports whether the replica has no flaw, and the guest's host has no right to acknowledge a write
// without a quorum.
func (g Guest) provesReplica() bool {
	return (len(g.MayRun) == 0 || !g.OutlivesWaiting()) && g.flaw() == ""
}

// ReplicaFlaw returns why the guest cannot fail over to its replica even if that has every write, and what to do about
// it. It returns "" if the replica has no flaw, or if the guest has no consistent replica.
func (s State) ReplicaFlaw(g Guest) string {
	if !g.Replica.Consistent || !s.Replicates(g) {
		return ""
	}
	return g.flaw()
}

func (g Guest) flaw() string {
	if g.Replica.Differs {
		return fmt.Sprintf("a scrub has found blocks in which the replica differs from the guest's disks: "+
			"if the disks are sound, run `bumpless disk scrub %s --repair`", g.Name)
	}
	for _, d := range g.Disks.List {
		if d.Unused && !d.Detached {
			return fmt.Sprintf("the replica lacks the new disk %s until the guest's next start", d.Path)
		}
	}
	return ""
}

// ReplicaDiffers reports whether the guest has a replica in which a scrub has found differing blocks.
func (s State) ReplicaDiffers(g Guest) bool { return g.Replica.Differs && s.ReplicaFlaw(g) != "" }

// mayMoveToReplica returns a refusal if a move to host to would continue g on a replica that differs from its disks.
// That takes --force, unless the guest's host is failing, whose image is then more likely to be the damaged one.
func (s *State) mayMoveToReplica(g Guest, to string, force bool, by Requester) *Refusal {
	if to != g.Replica.Host || !s.ReplicaDiffers(g) {
		return nil
	}
	if !force && s.Hosts[g.Owner].Health.State != plan.Failing {
		return refuse(DiskElsewhere, "cannot move %s to host %s, because %s; if the replica is the sound image, "+
			"an %s may pass --force", g.Name, to, g.flaw(), roleMayForce)
	}
	s.note(by, Event{Kind: EventReplicaPromoted, Guest: g.Name, Host: to, Text: fmt.Sprintf(
		"guest %s moves to its replica on host %s, although a scrub has found that the images differ", g.Name, to)})
	return nil
}

// FailsOverToReplica reports whether the guest would fail over by itself with a proved replica. Only then is the
// replica worth a long wait of the guest's writes.
func (s State) FailsOverToReplica(g Guest) bool {
	g.Replica.InSync = true
	policy, _ := s.FailoverOf(g)
	return policy == plan.Auto
}

// Replicates reports whether the guest's host should keep a replica of the guest's local disks. By default it does if
// the site has another server that may hold one, even if that server is out of service now.
func (s State) Replicates(g Guest) bool {
	if !g.Replicate || !g.ReplicaOptional {
		return g.Replicate
	}
	for name := range s.Hosts {
		if s.mayHoldReplica(name, g) {
			return true
		}
	}
	return false
}

// ReplicaHosts returns the servers in service that may hold the guest's replica, sorted by name.
func (s State) ReplicaHosts(g Guest) (hosts []string) {
	for _, name := range sortedKeys(s.Hosts) {
		if s.Hosts[name].Service == plan.InService && s.mayHoldReplica(name, g) {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

func (s State) mayHoldReplica(host string, g Guest) bool {
	return host != cmp.Or(g.Owner, g.DiskHost) && !s.Fit(host, g).Blocked(plan.AgainstReplica)
}

// DisksReady reports whether the destination of move m has all data of the guest's local disks.
func (s State) DisksReady(m Move) bool {
	g := s.Guests[m.Guest]
	return !g.RunsWithLocalDisk() || g.Replica.InSync && g.Replica.Host == m.To
}

func (s *State) reportReplica(c ReportReplica, by Requester) *Refusal {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return UnknownGuest(c.Guest)
	}
	source := g.Owner
	if c.Stopped {
		source = g.DiskHost
	}
	if source != c.Host || c.Epoch != g.Epoch || c.PrevIndex != g.Replica.Index || c.Stopped != (len(g.MayRun) == 0) {
		return refuse(Stale, "guest %s or its disk replica has changed since host %s made its report", c.Guest, c.Host)
	}
	if h := s.Hosts[c.To]; h.Role != Server || c.To == c.Host {
		return refuse(Malformed, "host %s cannot hold the disk replica of guest %s: want another server", c.To, c.Guest)
	}
	if c.InSync && (g.Replica.Host != c.To || !s.IsMember(c.To) || !g.LocalDisk && !g.RunningLocalDisk) {
		return refuse(Stale, "host %s is not the current replication target of guest %s", c.To, c.Guest)
	}
	if c.Generation > g.Disks.Issued {
		return refuse(Malformed, "generation %d of guest %s's disks has not been issued", c.Generation, c.Guest)
	}
	before := g.Replica
	g.Disks.BeforeStart = nil
	if c.InSync {
		g.Replica = Replica{Host: c.To, InSync: true, Consistent: true, Differs: c.Differs, Generation: c.Generation,
			AtMs: by.AtMs, Index: s.Index}
		g.Replica.Proved = g.provesReplica()
		if before.InSync {
			g.Replica.AtMs = before.AtMs
		}
		g.Disks.setFault(c.To, nil)
	} else {
		if before.Host != c.To {
			g.Replica = Replica{Host: c.To}
		}
		g.outdateReplica(s.Index, by)
	}
	s.Guests[c.Guest] = g
	if before.Differs != g.Replica.Differs {
		s.Generation++
	}
	if before.InSync != c.InSync {
		kind, host, what := EventReplicaOutOfSync, before.Host, "is no longer in sync: it lacks the guest's next writes"
		if c.InSync {
			kind, what = EventReplicaInSync, "is in sync"
		}
		text := fmt.Sprintf("the replica of guest %s's disks on host %s %s", c.Guest, host, what)
		s.note(by, Event{Kind: kind, Guest: c.Guest, Host: host, Text: text})
	}
	return nil
}

// outdateReplica marks the replica as out of sync, because the guest's writes no longer reach it. It voids pending
// reports, and issues a generation that the replica does not have.
func (g *Guest) outdateReplica(index uint64, by Requester) {
	if g.Replica.InSync {
		g.Replica.InSync, g.Replica.Proved, g.Replica.AtMs = false, false, by.AtMs
	}
	g.Replica.Index = index
	g.Disks.Issued++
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
				"switch that host off and run `bumpless host confirm-off %s`",
			c.Guest, host, host)
	}
	if !g.Replica.Consistent || g.DiskHost == "" || g.DiskHost == g.Replica.Host {
		return refuse(DiskElsewhere, "no other host has a complete replica of guest %s's disks: bring host %s back",
			c.Guest, g.DiskHost)
	}
	text := fmt.Sprintf("guest %s continues with its disk replica on host %s; "+
		"its images on host %s, which may have newer writes, will be set aside", c.Guest, g.Replica.Host, g.DiskHost)
	s.note(by, Event{Kind: EventReplicaPromoted, Guest: c.Guest, Host: g.Replica.Host, Text: text})
	g.Disks.abandon(0)
	g.promoteReplica(s.Index)
	s.Guests[c.Guest] = g
	s.Generation++
	return nil
}

// promoteReplica makes the replica the only copy of the current data of a guest that has no instance.
func (g *Guest) promoteReplica(index uint64) {
	g.DiskHost, g.Disks.Generation, g.Disks.BeforeStart = g.Replica.Host, g.Replica.Generation, nil
	g.Replica = Replica{Index: index}
}
