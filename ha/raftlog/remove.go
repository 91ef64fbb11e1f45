package raftlog

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"bumpless/ha/plan"
	"bumpless/ha/raftlog/store"
	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// Members returns the member IDs that the host has in the current Raft configuration.
func (l *Log) Members(host string) (list []string) {
	for _, s := range l.running().servers() {
		if store.Member(s.ID).Name() == host {
			list = append(list, string(s.ID))
		}
	}
	return list
}

// Votes returns the set of hosts that can vote. It omits a voter that runs in memory because its disk has failed.
func (l *Log) Votes() map[string]bool {
	votes, servers := map[string]bool{}, l.running().servers()
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			votes[store.Member(s.ID).Name()] = true
		}
	}
	for _, s := range servers {
		if store.Member(s.ID).Volatile() {
			delete(votes, store.Member(s.ID).Name())
		}
	}
	return votes
}

// MayLeave returns an error if the cluster would lose its quorum without the host, because too few of the other voters
// are reachable.
func (l *Log) MayLeave(host string) error {
	var remaining []raft.Server
	servers := l.running().servers()
	if !slices.ContainsFunc(servers, func(s raft.Server) bool {
		return s.Suffrage == raft.Voter && store.Member(s.ID).Name() == host
	}) {
		return nil // the host is not a voter
	}
	for _, s := range servers {
		if s.Suffrage == raft.Voter && store.Member(s.ID).Name() != host {
			remaining = append(remaining, s)
		}
	}
	if len(remaining) == 0 {
		return fmt.Errorf("host %s is the only voter; the site would lose its Raft log without it", host)
	}
	if n := l.countReachable(remaining); n < len(remaining)/2+1 {
		return fmt.Errorf("without host %s, only %d of the remaining %d voters would be reachable, "+
			"but a quorum needs %d; bring another host back first", host, n, len(remaining), len(remaining)/2+1)
	}
	return nil
}

func (l *Log) countReachable(servers []raft.Server) int {
	var n atomic.Int32
	var all sync.WaitGroup
	for _, s := range servers {
		all.Go(func() {
			if m := store.Member(s.ID); m == l.running().self || l.reachable(m) {
				n.Add(1)
			}
		})
	}
	all.Wait()
	return int(n.Load())
}

// pruneMembers removes from the Raft configuration the hosts that an operator has removed or replaced. It also removes
// hosts that are switched off to save energy, as long as enough other members remain. The leader calls it periodically,
// because the host that accepted the operator's request may have lost the leadership since.
func (l *Log) pruneMembers(r *replica) {
	if term, _ := r.leads(); term == 0 || !l.admitting.TryLock() {
		return
	}
	defer l.admitting.Unlock()
	hosts := l.State().Hosts
	others := slices.DeleteFunc(slices.Clone(r.servers()),
		func(s raft.Server) bool { return store.Member(s.ID) == r.self })
	for _, s := range append(others, r.self.Server()) {
		// The loop reaches this host last, so that the other departing hosts are gone before a new leader is chosen.
		h := hosts[store.Member(s.ID).Name()]
		givenUp := h.Service == plan.Removed || slices.Contains(h.RetiredIDs, string(s.ID))
		if h.HasVote() && !givenUp || !givenUp && len(r.servers()) <= replicated.LeastVoters {
			continue
		}
		if store.Member(s.ID) == r.self && l.StepDown() == nil {
			return // the next leader removes this host, which avoids an election timeout
		}
		if err := r.raft.RemoveServer(s.ID, 0, changeTimeout).Error(); err != nil {
			l.cfg.Logger.Warn("cannot remove a Raft member", "member", string(s.ID), "error", err)
			return
		}
		l.cfg.Logger.Info("removed a Raft member", "member", string(s.ID))
	}
}
