package raftlog

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// replica is one Raft instance running on one store. If its disk fails, it stops and Log opens a new replica.
type replica struct {
	log  *Log
	self store.Member
	// election is the election timeout that raft was started with.
	election time.Duration
	store    *store.Store
	layer    *layer
	raft     *raft.Raft
	fsm      *fsm
	hosts    *transport // the transport to the other hosts

	stop chan struct{}
	done sync.WaitGroup
	// failed is closed when a disk write has failed. cause is set before that.
	failed       chan struct{}
	cause        error
	disconnected atomic.Bool // a write has failed, so the replica must not act for this host

	// joining serializes changes of the store's lineage. joined is true once a leader or Begin has set it.
	joining sync.Mutex
	joined  bool

	mu sync.Mutex
	// ready is the Raft term in which this instance is the leader and has applied all entries of earlier leaders, or 0.
	ready uint64
	// barrier is the Raft index up to which entries had been applied when this instance began to act as the leader.
	barrier uint64
}

// errSuperseded means that the site has replaced a Raft log by a recovery or a restore.
var errSuperseded = errors.New("the site has a newer Raft log")

// openReplica starts a Raft instance on the log in dir. If it returns store.ErrDamaged or errSuperseded, the caller
// must move the log aside. Any other error means that the disk is currently unusable.
func (l *Log) openReplica(dir string) (*replica, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if store.Orphaned(dir) {
		return nil, fmt.Errorf("%w: snapshots exist, but raft.db is missing", store.ErrDamaged)
	}
	s, self, err := store.Open(dir, l.cfg.ID, l.cfg.Hardware)
	if err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, newLogger(l.cfg.Logger))
	if newest := l.newestLog(); newest.Supersedes(s.Lineage()) {
		err = fmt.Errorf("%w, which began on host %s", errSuperseded, newest.Host)
	}
	if err == nil {
		err = store.CheckSnapshots(dir, snapshots, s)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	r, err := l.startReplica(self, s, snapshots)
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return r, nil
}

// openInMemory starts a non-voting replica that keeps the Raft log in memory only.
func (l *Log) openInMemory() (*replica, error) {
	self := store.NewMember(l.cfg.ID, false)
	return l.startReplica(self, store.InMemory(self), raft.NewInmemSnapshotStore())
}

func (l *Log) startReplica(self store.Member, s *store.Store, snapshots raft.SnapshotStore) (*replica, error) {
	// An empty member remembers the newest log, so that it never joins a superseded log and can notify other hosts.
	if newest := l.newestLog(); s.Lineage().ID == "" && newest.ID != "" {
		if err := s.SetLineage(newest); err != nil {
			return nil, err
		}
	}
	r := &replica{
		log:    l,
		self:   self,
		store:  s,
		fsm:    newFSM(l.hub),
		stop:   make(chan struct{}),
		failed: make(chan struct{}),
	}
	r.election = l.stream.timeouts.election()
	r.layer = newLayer(l.stream, self)
	s.OnFailure = r.fail
	s.OnSlow = func(took time.Duration) { l.diskSlow(r, took) }
	logger := newLogger(l.cfg.Logger)
	transport := newTransport(r, raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: r.layer, MaxPool: 3, Timeout: l.stream.timeouts.connect(), Logger: logger,
		MsgpackUseNewTimeFormat: true,
	}))
	s.OnAppend = transport.appended
	rc := raftConfig(self, r.election)
	rc.Logger = logger
	var err error
	if r.raft, err = raft.NewRaft(rc, r.fsm, s, s, snapshots, transport); err != nil {
		return nil, errors.Join(err, transport.Close())
	}
	r.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, is := o.Data.(raft.LeaderObservation); is {
			l.announceLeader()
		}
		return false
	}))
	transport.raft.Store(r.raft)
	r.hosts = transport
	r.layer.term = r.term
	r.done.Go(r.watchLeadership)
	return r, nil
}

func raftConfig(self store.Member, election time.Duration) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(self)
	rc.HeartbeatTimeout, rc.ElectionTimeout = election, election
	// This is the longest time that Raft allows a leader to stay without a quorum. Safety does not depend on it, because
	// Confirm asks a quorum each time.
	rc.LeaderLeaseTimeout = election
	rc.CommitTimeout = min(rc.CommitTimeout, election/10)
	rc.SnapshotInterval, rc.SnapshotThreshold, rc.TrailingLogs = snapshotInterval, snapshotCommands, trailingCommands
	rc.MaxAppendEntries = entriesPerRequest
	rc.ShutdownOnRemove = false
	return rc
}

// fail disconnects this Raft instance from all other hosts after a disk write has failed, so that it cannot acknowledge
// data that it has not stored. The store calls it on a Raft goroutine before the failed write returns.
func (r *replica) fail(cause error) {
	r.disconnected.Store(true)
	_ = r.layer.Close() // never fails
	r.cause = cause
	close(r.failed)
}

// term returns the Raft term to report to other hosts, or 0 if the replica has failed.
func (r *replica) term() uint64 {
	if r.disconnected.Load() {
		return 0
	}
	return r.raft.CurrentTerm()
}

// site returns the ID of the site that the replica's entries belong to, or "" if it has no entries.
func (r *replica) site() string {
	if r.raft.LastIndex() == 0 {
		return ""
	}
	return r.store.Lineage().Origin
}

// leader returns the host name of the leader that Raft knows, or "".
func (r *replica) leader() string {
	_, id := r.raft.LeaderWithID()
	return store.Member(id).Name()
}

// servers returns the members of the newest Raft configuration, which may be uncommitted.
func (r *replica) servers() []raft.Server { return servers(r.raft) }

func servers(r *raft.Raft) []raft.Server {
	future := r.GetConfiguration()
	if future.Error() != nil { // cannot happen, because the configuration is read from memory
		return nil
	}
	return future.Configuration().Servers
}

type membership int

const (
	absent membership = iota
	nonVoter
	voter
)

func suffrage(servers []raft.Server, m store.Member) membership {
	for _, s := range servers {
		if store.Member(s.ID) == m {
			if s.Suffrage == raft.Voter {
				return voter
			}
			return nonVoter
		}
	}
	return absent
}

// closeTimeout limits how long close waits for Raft to shut down. A write to a dead disk may block forever.
const closeTimeout = 5 * time.Second

// close shuts the replica down. If a write is blocked, raft.db stays locked until the write returns.
func (r *replica) close() error {
	r.log.stream.detach(r.layer)
	close(r.stop)
	ended := make(chan error, 1)
	go func() {
		err := r.raft.Shutdown().Error()
		r.done.Wait()
		ended <- errors.Join(err, r.layer.Close(), r.store.Close())
	}()
	select {
	case err := <-ended:
		return err
	case <-time.After(closeTimeout):
		return errors.New("timed out waiting for the last write of the Raft log to reach the disk")
	}
}
