package raftlog

import (
	"context"
	"fmt"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// handleQuery answers another host's query about the Raft log. On the leader it also processes join requests.
func (l *Log) handleQuery(peer string, q query) answer {
	r := l.running()
	a := answer{
		Member:        string(r.self),
		HasLog:        len(r.servers()) > 0 || r.self.Volatile(),
		Site:          r.site(),
		LastIndex:     r.raft.LastIndex(),
		LastTerm:      r.lastTerm(),
		Leader:        r.leader(),
		Bootstrapping: l.bootstrapping(),
	}
	if q.Guests {
		guests, err := l.cfg.Guests()
		if err != nil {
			guests = []string{"unknown: " + err.Error()}
		}
		a.Guests = guests
	}
	if term, _ := r.leads(); term == 0 {
		return a
	}
	if q.Join == "" {
		return a
	}
	m, err := store.ParseMember(q.Join)
	if err != nil || m.Name() != peer {
		a.Refused = fmt.Sprintf("host %s may not join as member %.100q", peer, q.Join)
		return a
	}
	if !l.admitting.TryLock() {
		return a // another host is being admitted; the caller will retry
	}
	defer l.admitting.Unlock()
	a.Joined, a.Refused = l.admit(r, m, q)
	return a
}

func (r *replica) lastTerm() uint64 {
	var entry raft.Log
	if r.store.GetLog(r.raft.LastIndex(), &entry) != nil {
		return 0 // the last entry is in a snapshot, so its term is unknown; callers compare the index instead
	}
	return entry.Term
}

// changeTimeout limits how long a membership change waits for Raft to accept it.
const changeTimeout = time.Second

// admit adds m to the Raft cluster, one membership change at a time. It first removes the host's old member IDs, which
// would count as voters that never answer. The new member gets a vote once it has caught up.
func (l *Log) admit(r *replica, m store.Member, q query) (joined, refused string) {
	state := l.State()
	if state.Hosts[m.Name()].Service == plan.Removed {
		return "", fmt.Sprintf("host %s was removed from the site; wipe it, and join it with a token from "+
			"`bumpless host token`", m.Name())
	}
	if _, member := state.Hosts[m.Name()]; !member && state.Config.Revision > 0 {
		return "", fmt.Sprintf("host %s is not a member of the site: wipe it, and join it with a token from "+
			"`bumpless host token`", m.Name())
	}
	if h := state.Hosts[m.Name()]; h.Sleep == plan.Asleep && !h.HasVote() {
		return "", fmt.Sprintf("host %s is being powered off to save energy; "+
			"run `bumpless host resume %s` to return it to service", m.Name(), m.Name())
	}
	if q.Site != "" && q.Site != state.Site.Origin {
		return "", fmt.Sprintf("the Raft log of host %s belongs to another site (%s; this site is %s). "+
			"Check that the host is connected to the right LANs. To make it join this site, "+
			"move its state_dir away and restart its daemon", m.Name(), q.Site, state.Site.Origin)
	}
	// Just after a restore, the site's ID also matches the hosts of the superseded log. They are about to give up their
	// member IDs, so as voters they would cost the quorum for good.
	if q.Site != "" && q.Log != r.store.Lineage().ID {
		return "", fmt.Sprintf("host %s has another Raft log of this site; it joins once it has given that log up",
			m.Name())
	}
	for _, s := range r.servers() {
		old := store.Member(s.ID)
		if old.Name() != m.Name() || old == m || m.Volatile() && !old.Volatile() {
			continue
		}
		if l.reachable(old) {
			return "", fmt.Sprintf("another machine is already running as host %s; "+
				"each machine needs a unique host name", m.Name())
		}
		if err := r.raft.RemoveServer(s.ID, 0, changeTimeout).Error(); err != nil {
			return "the leader has not yet removed the host's old Raft member ID: " + err.Error(), ""
		}
		l.cfg.Logger.Info("removed a host's old Raft member ID", "former", string(old), "now", string(m))
	}
	return l.promote(r, m, q.Applied), ""
}

// maxCatchUpLag is the number of entries by which a member may lag and still count as caught up.
const maxCatchUpLag = 32

func (l *Log) promote(r *replica, m store.Member, applied uint64) (joined string) {
	server := m.Server()
	part := suffrage(r.servers(), m)
	switch {
	case part == voter:
		return "it is a voter"
	case part == absent:
		if err := r.raft.AddNonvoter(server.ID, server.Address, 0, changeTimeout).Error(); err != nil {
			return "the leader has not added it yet: " + err.Error()
		}
		l.cfg.Logger.Info("added a host to the Raft cluster as a non-voter", "member", string(m))
		return "it is receiving the Raft log"
	case m.Volatile():
		return "it is a non-voter"
	case applied+maxCatchUpLag < r.raft.CommitIndex():
		return fmt.Sprintf("it is receiving the Raft log (%d of %d entries)", applied, r.raft.CommitIndex())
	case voters(r.servers()) == 1 && l.State().Hosts[m.Name()].Enrolled:
		// Two voters are worse than one voter: the loss of either would end all leases, and no third host could join.
		other := l.candidate
		if other.Name() == m.Name() || suffrage(r.servers(), other) != nonVoter || !l.reachable(other) {
			l.candidate = m
			return "it has the Raft log, and gets its vote when a third host runs"
		}
		return l.addVoters(r, m, other)
	}
	return l.addVoters(r, m)
}

func (l *Log) addVoters(r *replica, members ...store.Member) (joined string) {
	for _, m := range members {
		server := m.Server()
		if err := r.raft.AddVoter(server.ID, server.Address, 0, changeTimeout).Error(); err != nil {
			return "the leader has not made it a voter yet: " + err.Error()
		}
		l.cfg.Logger.Info("promoted a host to Raft voter", "member", string(m))
	}
	return "it is a voter"
}

// reachable reports whether the Raft member answers a request for its current term within one second. An answer from
// the same host under another member ID does not count.
func (l *Log) reachable(m store.Member) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return l.stream.askTerm(ctx, m, "") != nil
}
