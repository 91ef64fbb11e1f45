package raftlog

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// transport wraps Raft's network transport. It holds back entries and snapshots for a host until that host answers a
// heartbeat. Otherwise Raft would back off exponentially, up to 10 s, and a host that was off for a minute would have a
// stale state for that long after its return.
type transport struct {
	*raft.NetworkTransport
	raft    atomic.Pointer[raft.Raft] // nil until raft.NewRaft has returned
	stop    <-chan struct{}           // closed when the replica shuts down
	recheck time.Duration

	mu          sync.Mutex
	unreachable map[raft.ServerID]chan struct{} // each channel is closed when its host answers again
}

func newTransport(network *raft.NetworkTransport, recheck time.Duration, stop <-chan struct{}) *transport {
	return &transport{
		NetworkTransport: network,
		recheck:          recheck,
		stop:             stop,
		unreachable:      map[raft.ServerID]chan struct{}{},
	}
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, r *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
) error {
	if !isHeartbeat(r) {
		t.await(id, r.Term)
		return t.NetworkTransport.AppendEntries(id, target, r, answer)
	}
	err := t.NetworkTransport.AppendEntries(id, target, r, answer)
	t.recordHeartbeat(id, err == nil)
	return err
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, r *raft.InstallSnapshotRequest, answer *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	t.await(id, r.Term)
	return t.NetworkTransport.InstallSnapshot(id, target, r, answer, data)
}

// isHeartbeat reports whether r is a heartbeat. It uses the same test as Raft's own transport.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.Term != 0 && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// recordHeartbeat records whether the host has answered a heartbeat.
func (t *transport) recordHeartbeat(id raft.ServerID, answers bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	back := t.unreachable[id]
	switch {
	case answers && back != nil:
		close(back)
		delete(t.unreachable, id)
	case !answers && back == nil:
		t.unreachable[id] = make(chan struct{})
	}
}

// reachable reports whether the host has answered its last heartbeat. It is true if none was sent yet.
func (t *transport) reachable(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unreachable[id] == nil
}

// await blocks until the host answers a heartbeat, or until this host no longer replicates to it in the given term.
func (t *transport) await(id raft.ServerID, term uint64) {
	t.mu.Lock()
	back := t.unreachable[id]
	t.mu.Unlock()
	if back == nil {
		return
	}
	again := time.NewTicker(t.recheck)
	defer again.Stop()
	for t.replicates(id, term) {
		select {
		case <-back:
			return
		case <-t.stop:
			return
		case <-again.C:
		}
	}
}

func (t *transport) replicates(id raft.ServerID, term uint64) bool {
	r := t.raft.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term &&
		suffrage(servers(r), store.Member(id)) != absent
}
