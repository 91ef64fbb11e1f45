package raftlog

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"bumpless/ha/raftlog/store"
	"bumpless/ha/replicated"
)

// Every request and every response carries the identity of its sender. This file decides, on every host and whether it
// leads or not, whose messages count.

// Identity returns this host's Raft log, member ID and boot ID.
func (l *Log) Identity() replicated.Identity {
	r := l.running()
	return replicated.Identity{Log: r.store.Lineage(), Member: string(r.self), Boot: l.cfg.Boot}
}

// checkSender returns an error if a message of the given kind from the named host must be refused. The error's text is
// written for the operator of the sender. If the sender's log supersedes this host's log, this host gives its log up.
func (l *Log) checkSender(host string, kind byte, sender replicated.Identity) error {
	r, state := l.running(), l.State()
	switch {
	case store.Member(sender.Member).Name() != host:
		return fmt.Errorf("host %s may not act as member %.100q", host, sender.Member)
	case state.Retired(host, sender):
		return errors.New(replicated.RetiredText(host))
	}
	if err := r.checkLog(kind, sender.Log); err != nil {
		return err
	}
	return l.checkBoot(r, state, host, sender)
}

// checkLog compares the log of a message's sender with the log of r.
func (r *replica) checkLog(kind byte, other replicated.Lineage) error {
	r.joining.Lock()
	defer r.joining.Unlock()
	own := r.store.Lineage()
	switch {
	case other.ID == "" && kind == kindRaft:
		return errors.New("the sender belongs to no Raft log")
	case other.ID == own.ID || other.ID == "":
		return nil
	case own.Supersedes(other):
		return fmt.Errorf("the site has a newer Raft log, which began on host %s", own.Host)
	case other.Supersedes(own):
		r.log.giveUp(r, other)
		return fmt.Errorf("host %s is giving up its superseded Raft log", r.self.Name())
	case kind == kindRaft && !r.joined && r.raft.LastIndex() == 0:
		// A leader has admitted this empty member. Record its log before the first entry is stored.
		r.joined = true
		return r.setLineage(other)
	case kind == kindSession || kind == kindQuery || own.ID == "":
		return nil // the hosts of two sites must be able to report each other
	}
	return fmt.Errorf("the Raft log of host %s belongs to another site", r.self.Name())
}

// setLineage records durably which log the replica belongs to, and announces it.
func (r *replica) setLineage(lineage replicated.Lineage) error {
	if err := r.store.SetLineage(lineage); err != nil {
		return fmt.Errorf("record the ID of the Raft log: %w", err)
	}
	r.log.learn(lineage)
	return nil
}

// learn makes lineage the newest log that this host knows, unless it knows a log that supersedes it.
func (l *Log) learn(lineage replicated.Lineage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if lineage.ID != "" && !l.newest.Supersedes(lineage) {
		l.newest = lineage
		l.hub.log(lineage)
	}
}

func (l *Log) newestLog() replicated.Lineage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest
}

// giveUp disconnects r at once, because the log newer supersedes its log. superviseDisk then replaces r with an empty
// member of the newer log.
func (l *Log) giveUp(r *replica, newer replicated.Lineage) {
	r.disconnected.Store(true)
	_ = r.layer.Close() // never fails
	l.learn(newer)
	select {
	case l.superseded <- struct{}{}:
	default:
	}
}

// followRestore stores the place among the site's logs that replicated.ContinueSite has given to this log.
func (r *replica) followRestore() {
	r.joining.Lock()
	defer r.joining.Unlock()
	own, applied := r.store.Lineage(), r.fsm.current().Site.Lineage
	if applied.ID == own.ID && applied.Incarnation > own.Incarnation {
		_ = r.setLineage(applied) // a failed write replaces the replica
	}
}

// successor returns the lineage of a log that this host begins now. The log replaces previous, which is the zero value
// for a new site.
func (l *Log) successor(previous replicated.Lineage) replicated.Lineage {
	var id [8]byte
	rand.Read(id[:]) // documented never to fail
	next := replicated.Lineage{
		Origin:      previous.Origin,
		Incarnation: previous.NextIncarnation(time.Now().Unix()),
		ID:          hex.EncodeToString(id[:]),
		Host:        l.cfg.ID,
	}
	if next.Origin == "" {
		next.Origin = next.ID
	}
	return next
}

// liveBoot is the machine that has last sent a message under a host's name.
type liveBoot struct {
	sender replicated.Identity
	seen   time.Time
}

// checkBoot refuses a second machine with the name of a host while the first machine is alive. The machine that the
// cluster has admitted always wins, so that a clone cannot lock its original out by speaking first.
func (l *Log) checkBoot(r *replica, state replicated.State, host string, sender replicated.Identity) error {
	rank := func(id replicated.Identity) int {
		switch {
		case id.Boot == state.Hosts[host].Boot:
			return 2
		case suffrage(r.servers(), store.Member(id.Member)) != absent:
			return 1
		}
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.boots[host]
	if first.sender.Boot != sender.Boot && time.Since(first.seen) < l.stream.timeouts.liveBoot() &&
		rank(first.sender) >= rank(sender) {
		return fmt.Errorf("another machine is already running as host %s; each machine needs a unique host name, "+
			"so check whether a disk or a machine was cloned", host)
	}
	l.boots[host] = liveBoot{sender, time.Now()}
	return nil
}
