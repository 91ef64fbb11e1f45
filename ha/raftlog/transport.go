package raftlog

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// transport implements raft.Transport. It sends heartbeats, votes and small entries as datagrams, and everything else
// through Raft's own TCP transport.
//
// It holds back entries and snapshots for a host until that host answers a heartbeat. Otherwise Raft would back off
// exponentially, up to 10 s, and a host that was off for a minute would have a stale state for that long after its
// return.
type transport struct {
	*raft.NetworkTransport
	replica  *replica
	timeouts timeouts
	raft     atomic.Pointer[raft.Raft] // nil until raft.NewRaft has returned

	mu          sync.Mutex
	unreachable map[raft.ServerID]chan struct{} // each channel is closed when its host answers again
	known       map[raft.ServerID]position      // what each host has last acknowledged
	grown       chan struct{}                   // closed and replaced whenever the local Raft log grows
}

// position is how far a follower has received the Raft log of a leader.
type position struct{ term, last, committed uint64 }

func newTransport(r *replica, network *raft.NetworkTransport) *transport {
	t := &transport{
		NetworkTransport: network,
		replica:          r,
		timeouts:         r.log.stream.timeouts,
		unreachable:      map[raft.ServerID]chan struct{}{},
		known:            map[raft.ServerID]position{},
		grown:            make(chan struct{}),
	}
	go t.forwardRPCs()
	return t
}

// forwardRPCs adds the requests that arrive over TCP to the layer's queue, until the layer is closed.
func (t *transport) forwardRPCs() {
	l := t.replica.layer
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			select {
			case l.rpcs <- rpc:
			case <-l.ctx.Done():
			}
		case <-l.ctx.Done():
			return
		}
	}
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.replica.layer.rpcs }

// SetHeartbeatHandler implements raft.Transport.
func (t *transport) SetHeartbeatHandler(handle func(raft.RPC)) { t.replica.layer.heartbeat = handle }

// AppendEntriesPipeline implements raft.Transport. A pipeline would send all entries over one TCP connection.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, r *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse,
) (err error) {
	if isHeartbeat(r) {
		err = t.replica.layer.sendRPC(id, rpcRequest{Append: r}, answer, t.timeouts.election())
		t.recordHeartbeat(id, err == nil)
		return err
	}
	t.awaitNews(id, r)
	t.await(id, r.Term)
	if fitsDatagrams(r) {
		err = t.replica.layer.sendRPC(id, rpcRequest{Append: r}, answer, t.timeouts.election())
	} else {
		err = t.NetworkTransport.AppendEntries(id, target, r, answer)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if delete(t.known, id); err == nil && answer.Success {
		t.known[id] = positionAfter(r)
	}
	return err
}

func positionAfter(r *raft.AppendEntriesRequest) position {
	return position{r.Term, r.PrevLogEntry + uint64(len(r.Entries)), r.LeaderCommitIndex}
}

// awaitNews delays a request that has nothing new for the host, until there is news or an election timeout has passed.
// Raft repeats its commit index every CommitTimeout, which would double the traffic of an idle site. The request is
// still sent, because a follower that has restarted no longer knows the commit index.
func (t *transport) awaitNews(id raft.ServerID, r *raft.AppendEntriesRequest) {
	_, applied := t.replica.fsm.progress()
	t.mu.Lock()
	known, grown := t.known[id], t.grown
	t.mu.Unlock()
	instance := t.raft.Load()
	last, err := t.replica.store.LastIndex()
	if instance == nil || err != nil || known != positionAfter(r) || last > known.last ||
		instance.CommitIndex() > known.committed {
		return
	}
	select {
	case <-grown:
	case <-applied:
	case <-t.replica.stop:
	case <-time.After(t.timeouts.election()):
	}
}

// appended signals that the local Raft log has grown.
func (t *transport) appended() {
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.grown)
	t.grown = make(chan struct{})
}

// RequestPreVote implements raft.WithPreVote. The request is repeated for the longest round of an election, so that an
// election begins as soon as an outage ends.
//
// All hosts are candidates at that moment. If they all proceeded at once, each would vote for itself, and the site
// would lose another election timeout. So a late answer is held back by a time that differs for each candidate.
func (t *transport) RequestPreVote(
	id raft.ServerID, _ raft.ServerAddress, r *raft.RequestPreVoteRequest, answer *raft.RequestPreVoteResponse,
) error {
	began := time.Now()
	err := t.replica.layer.sendRPC(id, rpcRequest{PreVote: r}, answer, 2*t.timeouts.election())
	if instance := t.raft.Load(); instance != nil && err == nil && time.Since(began) >= t.timeouts.resend() {
		rank := slices.IndexFunc(servers(instance), func(s raft.Server) bool {
			return store.Member(s.ID) == t.replica.self
		})
		select {
		case <-t.replica.stop:
		case <-time.After(min(time.Duration(rank)*2*t.timeouts.resend(), t.timeouts.election())):
		}
	}
	return err
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(
	id raft.ServerID, _ raft.ServerAddress, r *raft.RequestVoteRequest, answer *raft.RequestVoteResponse,
) error {
	return t.replica.layer.sendRPC(id, rpcRequest{Vote: r}, answer, 2*t.timeouts.election())
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(
	id raft.ServerID, _ raft.ServerAddress, r *raft.TimeoutNowRequest, answer *raft.TimeoutNowResponse,
) error {
	return t.replica.layer.sendRPC(id, rpcRequest{TimeoutNow: r}, answer, t.timeouts.election())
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
	again := time.NewTicker(t.timeouts.election())
	defer again.Stop()
	for t.replicates(id, term) {
		select {
		case <-back:
			return
		case <-t.replica.stop:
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
