package raftlog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/ha/raftlog/store"
	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// asked answers another host's question; the leader also takes hosts in.
func (l *Log) asked(peer string, q question) answer {
	r := l.running()
	a := answer{Member: string(r.self), HasLog: len(r.servers()) > 0 || r.self.Volatile(), Site: r.site(),
		LastIndex: r.raft.LastIndex(), LastTerm: r.lastTerm(), Leader: r.leader(), Bootstrapping: l.beginningNow()}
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
	if slices.Contains(l.State().Site.Replaced, q.Site) {
		// Recover removes all other members. A host that is a member has joined since, and reports the former site ID
		// only until it has applied the entry that replaces it.
		a.Renewed = suffrage(r.servers(), store.Member(q.Join)) == absent
		return a
	}
	if q.Join == "" {
		return a
	}
	m, err := store.ParseMember(q.Join)
	if err != nil || m.Name() != peer {
		a.Refused = fmt.Sprintf("host %s may not speak for %.100q", peer, q.Join)
		return a
	}
	if !l.admitting.TryLock() {
		return a // another host is being taken in; this one asks again
	}
	defer l.admitting.Unlock()
	a.Joined, a.Refused = l.admit(r, m, q)
	return a
}

func (r *replica) lastTerm() uint64 {
	var entry raft.Log
	if r.store.GetLog(r.raft.LastIndex(), &entry) != nil {
		return 0 // right behind a snapshot: the index tells
	}
	return entry.Term
}

// changeWait bounds the time that a change of the members waits for raft to take it.
const changeWait = time.Second

// admit takes a member in, one change at a time: what the host was before goes first, since
// it would count as a voter that never answers. The new one votes once it has caught up.
func (l *Log) admit(r *replica, m store.Member, q question) (joined, refused string) {
	state := l.State()
	if state.Hosts[m.Name()].Service == replicated.Removed {
		return "", fmt.Sprintf("host %s was removed from the site: `bumpless host add %s` takes it in again", m.Name(), m.Name())
	}
	if _, member := state.Hosts[m.Name()]; !member && state.Config.Revision > 0 {
		return "", fmt.Sprintf("host %s is not a member of the site: add it to the configuration, then run `bumpless host add %s`", m.Name(), m.Name())
	}
	if state.Hosts[m.Name()].Sleep == replicated.Asleep {
		return "", fmt.Sprintf("host %s is being switched off, to save power: `bumpless resume %s` takes it back into service", m.Name(), m.Name())
	}
	if q.Site != "" && q.Site != state.Site.ID {
		return "", fmt.Sprintf("the log of host %s is of another site (%s, this is %s): is it connected to the right LANs? If it shall take part here, move its state_dir away and start its daemon again", m.Name(), q.Site, state.Site.ID)
	}
	if slices.Contains(state.Hosts[m.Name()].RetiredIDs, string(m)) {
		return "", fmt.Sprintf("this machine was given up, another one is host %s now (`bumpless host replace`)", m.Name())
	}
	for _, s := range r.servers() {
		old := store.Member(s.ID)
		if old.Name() != m.Name() || old == m || m.Volatile() && !old.Volatile() {
			continue
		}
		if l.answers(old) {
			return "", fmt.Sprintf("another machine takes part as host %s and answers: two must not have the same name", m.Name())
		}
		if err := r.raft.RemoveServer(s.ID, 0, changeWait).Error(); err != nil {
			return "the leader could not forget its former log yet: " + err.Error(), ""
		}
		l.cfg.Logger.Info("a member's former log is forgotten", "former", string(old), "now", string(m))
	}
	return l.promote(r, m, q.Applied), ""
}

// nearlyEqual: a member that lacks fewer entries has caught up.
const nearlyEqual = 32

func (l *Log) promote(r *replica, m store.Member, applied uint64) (joined string) {
	server := m.Server()
	part := suffrage(r.servers(), m)
	switch {
	case part == voter:
		return "it votes"
	case part == absent:
		if err := r.raft.AddNonvoter(server.ID, server.Address, 0, changeWait).Error(); err != nil {
			return "not yet: " + err.Error()
		}
		l.cfg.Logger.Info("a host takes part in the log", "member", string(m))
		return "it gets the log"
	case m.Volatile():
		return "it follows without a vote"
	case applied+nearlyEqual < r.raft.CommitIndex():
		return fmt.Sprintf("it gets the log: %d of %d entries", applied, r.raft.CommitIndex())
	}
	if err := r.raft.AddVoter(server.ID, server.Address, 0, changeWait).Error(); err != nil {
		return "not yet: " + err.Error()
	}
	l.cfg.Logger.Info("a host votes", "member", string(m))
	return "it votes"
}

// answers tells whether that very log is open on some machine.
func (l *Log) answers(m store.Member) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return l.stream.askTerm(ctx, m) != 0
}
