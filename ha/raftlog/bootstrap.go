package raftlog

import (
	"context"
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

// bootstrapState describes a running Begin or Recover call. It provides the data for the first Raft command, and other
// hosts can query it to avoid a concurrent bootstrap.
type bootstrapState struct {
	now         bool
	unconfirmed []string // hosts that have not confirmed that they run no guests
	known       bool     // unconfirmed is valid
}

// BeginOptions are the options of Begin and Recover.
type BeginOptions struct {
	// Absent lists the hosts that need not answer. The operator guarantees that each of them is new, is powered off, or
	// has neither guests nor the site's Raft log.
	Absent []string
	// DryRun runs the checks and changes nothing.
	DryRun bool
}

// Refusal is the error for an unsafe bootstrap or membership change. Text gives the reason and the remedy.
type Refusal struct{ Text string }

func (e *Refusal) Error() string { return "refused: " + e.Text }

func refusal(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// Begin bootstraps the site's Raft log with this host as the only voter. The other hosts then join automatically.
// Call it once in a site's life, on one host.
//
// Begin returns a *Refusal if another host has a Raft log, runs guests, or is unreachable and not listed in o.Absent.
// It returns the absent hosts in unconfirmed. They might run guests, so no guest starts before the failover delay has
// passed.
func (l *Log) Begin(ctx context.Context, o BeginOptions) (unconfirmed []string, err error) {
	r := l.running()
	if len(r.servers()) > 0 {
		return nil, refusal("this host already belongs to a site, so it needs no bootstrap")
	}
	if r.self.Volatile() {
		return nil, refusal("%s; repair the disk first", l.Health().Disk)
	}
	l.setBootstrap(bootstrapState{now: true})
	defer l.setBootstrap(bootstrapState{})
	replies := l.stream.queryAll(ctx, query{Guests: true}, l.stream.timeouts.survey(), l.noteLeader)
	for _, a := range replies {
		if err := l.checkPeerForBootstrap(a, o.Absent); err != nil {
			return nil, err
		}
		if a.err != nil {
			unconfirmed = append(unconfirmed, a.host)
		}
	}
	if o.DryRun {
		return unconfirmed, nil
	}
	l.setBootstrap(bootstrapState{now: true, known: true, unconfirmed: unconfirmed})
	if err := r.bootstrap(); err != nil {
		return nil, fmt.Errorf("bootstrap the Raft log: %w", err)
	}
	if err := l.waitForLeadership(ctx); err != nil {
		return nil, err
	}
	l.waitForVoters(ctx, len(replies)-len(unconfirmed))
	return unconfirmed, nil
}

// bootstrap makes the empty replica r the only voter of a new site.
func (r *replica) bootstrap() error {
	r.joining.Lock()
	defer r.joining.Unlock()
	if r.joined {
		return errors.New("this host has just joined a site")
	}
	r.joined = true
	if err := r.setLineage(r.log.successor(replicated.Lineage{})); err != nil {
		return err
	}
	return r.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{r.self.Server()}}).Error()
}

// waitForVoters waits until the given number of other hosts are voters. Until then, the site cannot survive the loss of
// this host. A timeout is not an error, because late hosts join automatically.
func (l *Log) waitForVoters(ctx context.Context, others int) {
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

func (l *Log) checkPeerForBootstrap(a reply, absent []string) error {
	switch {
	case a.err != nil && !slices.Contains(absent, a.host):
		return refusal("host %s does not answer (%s) and might have the site's Raft log or run guests. "+
			"Start its daemon first. If it is new or powered off, pass --absent %s", a.host, a.reason(), a.host)
	case a.err != nil:
		return nil
	case a.HasLog:
		return refusal("host %s has a Raft log already, and this host will join it automatically. "+
			"Run `bumpless status` to see the progress", a.host)
	case a.Bootstrapping && a.host < l.cfg.ID: // if two hosts bootstrap at once, the lower name wins
		return refusal("host %s is already bootstrapping the site; run the command on one host only", a.host)
	case len(a.Guests) > 0:
		return refusal("host %s runs guests (%s) that a new Raft log would not know about. Stop them first, "+
			"or restore the Raft log that they belong to", a.host, strings.Join(a.Guests, ", "))
	}
	return nil
}

func (l *Log) waitForLeadership(ctx context.Context) error {
	for l.Term() == 0 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("the Raft log was bootstrapped, but this host is not the leader yet: %w", ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}

func (l *Log) setBootstrap(b bootstrapState) {
	l.mu.Lock()
	l.begin = b
	l.mu.Unlock()
}

func (l *Log) bootstrapping() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.begin.now
}

// newSite returns the first command of a new Raft log. The command lists the hosts that have not confirmed that they
// run no guests. If the daemon restarted after Begin, it no longer knows which hosts answered, and lists all other
// hosts.
func (l *Log) newSite(r *replica) replicated.BeginSite {
	l.mu.Lock()
	b := l.begin
	l.mu.Unlock()
	if !b.known {
		for _, p := range l.peers() {
			if p.ID != l.cfg.ID {
				b.unconfirmed = append(b.unconfirmed, p.ID)
			}
		}
	}
	own := r.store.Lineage()
	c := replicated.BeginSite{
		ID:          own.ID,
		Origin:      own.Origin,
		Incarnation: own.Incarnation,
		Unconfirmed: b.unconfirmed,
		Replaces:    r.fsm.current().Site.ID,
	}
	if len(b.unconfirmed) == 0 {
		// start at this release's highest feature level; older hosts report that they need an update
		c.Level = replicated.MaxLevel
	}
	return c
}

// HasLog reports whether this host has a Raft log.
func (l *Log) HasLog() bool { return len(l.running().servers()) > 0 }

// Recover makes this host the only voter of its Raft log, after a quorum of voters was lost permanently. Entries that
// only the lost voters had are lost. The log gets a new lineage, which supersedes the old log on every host.
//
// Recover returns a *Refusal if the remaining voters could still elect a leader, if another host has a newer log, or
// if a host is unreachable and not listed in o.Absent.
func (l *Log) Recover(ctx context.Context, o BeginOptions) (unconfirmed []string, err error) {
	r := l.running()
	if len(r.servers()) == 0 || r.self.Volatile() {
		return nil, refusal("this host has no usable Raft log on its disk")
	}
	if leader := l.Leader(); leader != "" {
		return nil, refusal("host %s is the leader, so the site needs no recovery", leader)
	}
	present := []store.Member{r.self}
	for _, a := range l.stream.queryAll(ctx, query{Guests: true}, l.stream.timeouts.survey(), l.noteLeader) {
		switch {
		case a.err != nil && !slices.Contains(o.Absent, a.host):
			return nil, refusal("host %s does not answer (%s) and might still be the leader. "+
				"If it is powered off, pass --absent %s", a.host, a.reason(), a.host)
		case a.err != nil:
			unconfirmed = append(unconfirmed, a.host)
		case a.Leader != "":
			return nil, refusal("host %s reports that %s is the leader, so the site needs no recovery. "+
				"Check the LANs of this host", a.host, a.Leader)
		case a.LastTerm > r.lastTerm() || a.LastTerm == r.lastTerm() && a.LastIndex > r.raft.LastIndex():
			return nil, refusal("host %s has a newer Raft log; run the recovery on that host", a.host)
		default:
			present = append(present, store.Member(a.Member))
		}
	}
	if n := votersAmong(r.servers(), present); n > voters(r.servers())/2 {
		return nil, refusal("%d of %d voters are reachable, which is a quorum; wait for them to elect a leader",
			n, voters(r.servers()))
	}
	if o.DryRun {
		return unconfirmed, nil
	}
	// Log entries may have been lost, so assume that any other host may be running guests.
	l.setBootstrap(bootstrapState{now: true})
	defer l.setBootstrap(bootstrapState{})
	failed := make(chan error, 1)
	select {
	case l.whileClosed <- func() { failed <- l.makeOnlyVoter(r.self) }:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := <-failed; err != nil {
		return nil, fmt.Errorf("recover the Raft log: %w", err)
	}
	return unconfirmed, l.waitForLeadership(ctx)
}

func votersAmong(servers []raft.Server, present []store.Member) (n int) {
	for _, m := range present {
		if suffrage(servers, m) == voter {
			n++
		}
	}
	return n
}

// makeOnlyVoter rewrites the Raft log on disk so that self is the only voter. No replica may be open during the call.
func (l *Log) makeOnlyVoter(self store.Member) error {
	s, _, err := store.Open(l.cfg.Dir, l.cfg.ID, l.cfg.Hardware)
	if err != nil {
		return err
	}
	if l.newestLog().Supersedes(s.Lineage()) {
		return errors.Join(errSuperseded, s.Close())
	}
	logger := newLogger(l.cfg.Logger)
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(filepath.Clean(l.cfg.Dir), snapshotsKept, logger)
	if err == nil {
		// Write the lineage first. After a power cut in between, this host must not lead alone under the old lineage.
		err = s.SetLineage(l.successor(s.Lineage()))
	}
	if err == nil {
		rc := raftConfig(self, l.stream.timeouts.election())
		rc.Logger = logger
		// only old Raft protocol versions use the transport
		_, transport := raft.NewInmemTransport(raft.ServerAddress(self))
		err = raft.RecoverCluster(rc, newFSM(newHub()), s, s, snapshots, transport,
			raft.Configuration{Servers: []raft.Server{self.Server()}})
	}
	return errors.Join(err, s.Close())
}
