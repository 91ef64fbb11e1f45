package raftlog

import (
	"time"

	"github.com/hashicorp/raft"
)

// SetElection changes Config.Election. It must be at least 10 ms.
//
// Raft reloads its heartbeat and election timeouts immediately, but not its leader lease or its transport deadline.
// It also rejects an election timeout below that lease. So a follower restarts its replica a little later, and a
// leader restarts its replica after it has lost the leadership.
func (l *Log) SetElection(election time.Duration) {
	if l.stream.timeouts.electionNs.Swap(int64(election)) == int64(election) {
		return
	}
	l.mu.Lock()
	l.electionSet = time.Now()
	l.mu.Unlock()
	r := l.running()
	rc := r.raft.ReloadableConfig()
	rc.ElectionTimeout = max(election, raftConfig(r.self, r.election).LeaderLeaseTimeout)
	rc.HeartbeatTimeout = rc.ElectionTimeout
	if err := r.raft.ReloadConfig(rc); err != nil {
		l.cfg.Logger.Error("cannot change the Raft election timeout", "timeout", election, "error", err)
	}
}

// needsRestart reports whether the Raft instance r should be restarted now to pick up a changed election timeout. A
// restart may cause an election, during which no lease is renewed. So it waits for four election timeouts after the
// change, until the hosts hold leases that are long enough to outlast an election.
func (l *Log) needsRestart(r *replica) bool {
	election := l.stream.timeouts.election()
	l.mu.Lock()
	defer l.mu.Unlock()
	return r.election != election && !r.self.Volatile() && r.raft.State() == raft.Follower &&
		time.Since(l.electionSet) > 4*election
}
