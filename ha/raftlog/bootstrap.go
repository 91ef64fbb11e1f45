package raftlog

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/ha/raftlog/store"
	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// beginning is what Begin and Recover leave for the first command of the log, and what
// others are told meanwhile.
type beginning struct {
	now     bool
	unheard []string // hosts that did not say that nothing runs there
	known   bool     // unheard is set
	renews  bool     // the site's id is replaced
}

// BeginOptions of a first start.
type BeginOptions struct {
	// Absent hosts are those that a person vouches for: new, switched off, or without
	// guests and without the site's log.
	Absent []string
	// DryRun only says whether it could be done.
	DryRun bool
}

// Refusal is a first start, or a change of the members, that must not be, with what helps.
type Refusal struct{ Text string }

func (e *Refusal) Error() string { return "refused: " + e.Text }

func refusal(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// Begin makes the site's log, with this host as its only voter; the others join by
// themselves. It is done once in a site's life, on one host. It refuses when another host has
// a log or runs guests, or does not answer and is not named as absent. unheard are the absent
// hosts: until the waiting period is over, no guest is started beside them.
func (l *Log) Begin(ctx context.Context, o BeginOptions) (unheard []string, err error) {
	r := l.running()
	if len(r.servers()) > 0 {
		return nil, refusal("this host has the log of a site already: there is nothing to begin")
	}
	if r.self.Volatile() {
		return nil, refusal("%s: repair it first", l.Health().Disk)
	}
	l.setBeginning(beginning{now: true})
	defer l.setBeginning(beginning{})
	replies := l.stream.askAll(ctx, question{Guests: true}, l.stream.timeouts.lookAround(), l.hear)
	for _, a := range replies {
		if err := l.mayBeginBeside(a, o.Absent); err != nil {
			return nil, err
		}
		if a.err != nil {
			unheard = append(unheard, a.host)
		}
	}
	if o.DryRun {
		return unheard, nil
	}
	l.setBeginning(beginning{now: true, known: true, unheard: unheard})
	if err := r.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{r.self.Server()}}).Error(); err != nil {
		return nil, fmt.Errorf("begin the site's log: %w", err)
	}
	if err := l.untilLeading(ctx); err != nil {
		return nil, err
	}
	l.untilVoting(ctx, len(replies)-len(unheard))
	return unheard, nil
}

// untilVoting waits for so many other hosts. Until then the site has one voter, and does not
// outlive it. That they are late is no failure: they go on by themselves.
func (l *Log) untilVoting(ctx context.Context, others int) {
	ctx, cancel := context.WithTimeout(ctx, l.stream.timeouts.join())
	defer cancel()
	for voters(l.running().servers()) < 1+others {
		select {
		case <-ctx.Done():
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (l *Log) mayBeginBeside(a reply, absent []string) error {
	switch {
	case a.err != nil && !slices.Contains(absent, a.host):
		return refusal("host %s does not answer (%s), and may have the site's log or run guests: start its daemon first; if it is new or switched off, say --absent %s", a.host, a.reason(), a.host)
	case a.err != nil:
		return nil
	case a.HasLog:
		return refusal("host %s has a log already: this host joins it by itself; `bumpless status` says what it waits for", a.host)
	case a.Bootstrapping && a.host < l.cfg.ID: // of two at the same time the first by name goes on
		return refusal("host %s begins the site's log just now: once is enough", a.host)
	case len(a.Guests) > 0:
		return refusal("host %s runs guests: %s. A new log would not know of them: stop them first, or find the log that they belong to", a.host, strings.Join(a.Guests, ", "))
	}
	return nil
}

func (l *Log) untilLeading(ctx context.Context) error {
	for l.Term() == 0 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("the log was begun, and this host does not lead it yet: %w", ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}

func (l *Log) setBeginning(b beginning) {
	l.mu.Lock()
	l.begin = b
	l.mu.Unlock()
}

func (l *Log) beginningNow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.begin.now
}

// renews: the next leadership here replaces the site's id.
func (l *Log) renews() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.begin.renews
}

func (l *Log) renewed() {
	l.mu.Lock()
	l.begin.renews = false
	l.mu.Unlock()
}

// newSite is the first command of a log. After a restart between Begin and this command,
// nobody knows any more who answered: all others count as unheard.
func (l *Log) newSite() replicated.BeginSite {
	var id [8]byte
	rand.Read(id[:]) // never fails, by its contract
	l.mu.Lock()
	b := l.begin
	l.mu.Unlock()
	if !b.known {
		for _, p := range l.peers() {
			if p.ID != l.cfg.ID {
				b.unheard = append(b.unheard, p.ID)
			}
		}
	}
	c := replicated.BeginSite{ID: hex.EncodeToString(id[:]), Unconfirmed: b.unheard, Replaces: l.State().Site.ID}
	if len(b.unheard) == 0 {
		c.Level = replicated.MaxLevel // a host that cannot do it says so: it has to be updated
	}
	return c
}

// Recover makes this host the only voter of the log that it has, when a quorum of its voters
// is lost for good. What only they had is lost. It refuses when others with the site's log
// could still elect a leader, or have a newer one, or do not answer and are not named as absent.
// The site gets a new id: hosts that come back with the former log set it aside.
func (l *Log) Recover(ctx context.Context, o BeginOptions) (unheard []string, err error) {
	r := l.running()
	if len(r.servers()) == 0 || r.self.Volatile() {
		return nil, refusal("this host has no log on its disk that could be used again")
	}
	if leader := l.Leader(); leader != "" {
		return nil, refusal("host %s leads the log: nothing is lost", leader)
	}
	present := []store.Member{r.self}
	for _, a := range l.stream.askAll(ctx, question{Guests: true}, l.stream.timeouts.lookAround(), l.hear) {
		switch {
		case a.err != nil && !slices.Contains(o.Absent, a.host):
			return nil, refusal("host %s does not answer (%s), and may lead the log elsewhere: if it is switched off and its disk stays away, say --absent %s", a.host, a.reason(), a.host)
		case a.err != nil:
			unheard = append(unheard, a.host)
		case a.Leader != "":
			return nil, refusal("host %s knows a leader, %s: nothing is lost; look at the LANs of this host", a.host, a.Leader)
		case a.LastTerm > r.lastTerm() || a.LastTerm == r.lastTerm() && a.LastIndex > r.raft.LastIndex():
			return nil, refusal("host %s has a newer log: recover there", a.host)
		default:
			present = append(present, store.Member(a.Member))
		}
	}
	if n := votersAmong(r.servers(), present); n > voters(r.servers())/2 {
		return nil, refusal("%d of %d voters answer: they elect a leader by themselves; wait", n, voters(r.servers()))
	}
	if o.DryRun {
		return unheard, nil
	}
	l.setBeginning(beginning{now: true, renews: true}) // entries may be lost: all others count as unheard
	defer l.setBeginning(beginning{})
	failed := make(chan error, 1)
	select {
	case l.between <- func() { failed <- l.onlyVoter(r.self) }:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := <-failed; err != nil {
		return nil, fmt.Errorf("recover the log: %w", err)
	}
	return unheard, l.untilLeading(ctx)
}

func votersAmong(servers []raft.Server, present []store.Member) (n int) {
	for _, m := range present {
		if suffrage(servers, m) == voter {
			n++
		}
	}
	return n
}

// onlyVoter rewrites the log on disk while no replica is open.
func (l *Log) onlyVoter(self store.Member) error {
	s, _, err := store.Open(l.cfg.Dir, l.cfg.ID, l.cfg.Hardware)
	if err != nil {
		return err
	}
	logger := newLogger(l.cfg.Logger)
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(filepath.Clean(l.cfg.Dir), snapshotsKept, logger)
	if err == nil {
		rc := raftConfig(self, l.stream.timeouts.election())
		rc.Logger = logger
		_, transport := raft.NewInmemTransport(raft.ServerAddress(self)) // asked for by old formats only
		err = raft.RecoverCluster(rc, newFSM(newHub()), s, s, snapshots, transport, raft.Configuration{Servers: []raft.Server{self.Server()}})
	}
	return errors.Join(err, s.Close())
}
