package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// replica is one run of raft on one store. When its disk fails it ends, and Log opens
// another one.
type replica struct {
	log  *Log
	self store.Member
	// opened is the id of the site whose log was found, "" for none.
	opened string
	// election is the election timeout that raft was started with.
	election time.Duration
	store    *store.Store
	layer    *layer
	raft     *raft.Raft
	fsm      *fsm
	hosts    *transport // to them

	stop chan struct{}
	done sync.WaitGroup
	// failed is closed when a write has failed; cause is set before.
	failed chan struct{}
	cause  error
	silent atomic.Bool // failed: it may not speak for this host any more

	mu sync.Mutex
	// ready is the term in which this replica leads AND has applied everything
	// of earlier leaders; 0 when it does not.
	ready uint64
	// barrier is the raft index up to which ready has been applied.
	barrier uint64
}

// openReplica on the disk in dir. store.ErrDamaged means that the log must be set aside; any
// other error that the disk does not serve just now.
func (l *Log) openReplica(dir string) (*replica, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if store.Orphaned(dir) {
		return nil, fmt.Errorf("%w: there are snapshots and no raft.db", store.ErrDamaged)
	}
	s, self, err := store.Open(dir, l.cfg.ID, l.cfg.Hardware)
	if err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, newLogger(l.cfg.Logger))
	site := ""
	if err == nil {
		site, err = store.CheckSnapshots(dir, snapshots, s)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	r, err := l.startReplica(self, site, s, snapshots)
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return r, nil
}

// openInMemory starts a replica that follows the log and never votes.
func (l *Log) openInMemory() (*replica, error) {
	self := store.NewMember(l.cfg.ID, false)
	return l.startReplica(self, "", store.InMemory(self), raft.NewInmemSnapshotStore())
}

func (l *Log) startReplica(self store.Member, site string, s *store.Store, snapshots raft.SnapshotStore) (*replica, error) {
	r := &replica{log: l, self: self, opened: site, store: s, fsm: newFSM(l.hub), stop: make(chan struct{}), failed: make(chan struct{})}
	r.election = l.stream.timeouts.election()
	r.layer = newLayer(l.stream, self)
	s.OnFailure = r.fail
	s.OnSlow = func(took time.Duration) { l.diskSlow(r, took) }
	logger := newLogger(l.cfg.Logger)
	transport := newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: r.layer, MaxPool: 3, Timeout: r.election, Logger: logger, MsgpackUseNewTimeFormat: true}), r.election, r.stop)
	rc := raftConfig(self, r.election)
	rc.Logger = logger
	var err error
	if r.raft, err = raft.NewRaft(rc, r.fsm, s, s, snapshots, transport); err != nil {
		return nil, errors.Join(err, transport.Close())
	}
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
	rc.LeaderLeaseTimeout = election / 2
	rc.CommitTimeout = min(rc.CommitTimeout, election/10)
	rc.SnapshotInterval, rc.SnapshotThreshold, rc.TrailingLogs = snapshotEvery, snapshotCommands, trailingCommands
	rc.MaxAppendEntries = entriesPerRequest
	rc.ShutdownOnRemove = false
	return rc
}

// fail is called by the store on one of raft's own goroutines, before the failed write
// returns: from here on nothing of this replica reaches another host.
func (r *replica) fail(cause error) {
	r.silent.Store(true)
	_ = r.layer.Close() // never fails
	r.cause = cause
	close(r.failed)
}

// term for other hosts: 0 when this replica may not speak.
func (r *replica) term() uint64 {
	if r.silent.Load() {
		return 0
	}
	return r.raft.CurrentTerm()
}

// site whose log this is. Entries are applied only when a leader says how far, so that the
// state may not know it yet.
func (r *replica) site() string { return cmp.Or(r.fsm.current().Site.ID, r.opened) }

// leader as raft knows it, "" for none.
func (r *replica) leader() string {
	_, id := r.raft.LeaderWithID()
	return store.Member(id).Name()
}

// servers of the newest configuration, whether or not it is committed.
func (r *replica) servers() []raft.Server { return servers(r.raft) }

func servers(r *raft.Raft) []raft.Server {
	future := r.GetConfiguration()
	if future.Error() != nil { // never: it is read from memory
		return nil
	}
	return future.Configuration().Servers
}

// votes tells whether this replica is a voter.
func (r *replica) votes() bool { return suffrage(r.servers(), r.self) == voter }

type taking int

const (
	absent taking = iota
	follows
	voter
)

func suffrage(servers []raft.Server, m store.Member) taking {
	for _, s := range servers {
		if store.Member(s.ID) == m {
			if s.Suffrage == raft.Voter {
				return voter
			}
			return follows
		}
	}
	return absent
}

// closeWait bounds how long a replica's end is waited for: a dead disk may hold a write
// for ever.
const closeWait = 5 * time.Second

// close ends the replica. Its file stays locked as long as a write of it hangs.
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
	case <-time.After(closeWait):
		return errors.New("the disk holds the log's last write")
	}
}
