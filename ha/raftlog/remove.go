package raftlog

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"bumpless/ha/raftlog/store"
	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// Members names the logs of a host that take part.
func (l *Log) Members(host string) (list []string) {
	for _, s := range l.running().servers() {
		if store.Member(s.ID).Name() == host {
			list = append(list, string(s.ID))
		}
	}
	return list
}

// Votes tells which hosts vote. One whose disk does not serve has a vote and cannot use it.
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

// MayLeave says why the site's log cannot do without a host's vote: too few of the other
// voters answer this host.
func (l *Log) MayLeave(host string) error {
	var remaining []raft.Server
	servers := l.running().servers()
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter && store.Member(s.ID).Name() == host }) {
		return nil // it has no vote to miss
	}
	for _, s := range servers {
		if s.Suffrage == raft.Voter && store.Member(s.ID).Name() != host {
			remaining = append(remaining, s)
		}
	}
	if len(remaining) == 0 {
		return fmt.Errorf("host %s is the only one that votes: without it the site has no log", host)
	}
	if n := l.answering(remaining); n < len(remaining)/2+1 {
		return fmt.Errorf("without host %s %d of the remaining %d voters answer, and %d are needed: bring another host back first", host, n, len(remaining), len(remaining)/2+1)
	}
	return nil
}

func (l *Log) answering(servers []raft.Server) int {
	var n atomic.Int32
	var all sync.WaitGroup
	for _, s := range servers {
		all.Go(func() {
			if m := store.Member(s.ID); m == l.running().self || l.answers(m) {
				n.Add(1)
			}
		})
	}
	all.Wait()
	return int(n.Load())
}

// tidy takes the vote of hosts that were removed, or given up, by order, and of those that sleep
// while enough others are left. The leader does it again and again, since the one who took the
// order may have lost the leadership.
func (l *Log) tidy(r *replica) {
	if term, _ := r.leads(); term == 0 || !l.admitting.TryLock() {
		return
	}
	defer l.admitting.Unlock()
	hosts := l.State().Hosts
	others := slices.DeleteFunc(slices.Clone(r.servers()), func(s raft.Server) bool { return store.Member(s.ID) == r.self })
	for _, s := range append(others, r.self.Server()) { // itself last: its successor is a host that stays
		h := hosts[store.Member(s.ID).Name()]
		givenUp := h.Service == replicated.Removed || slices.Contains(h.RetiredIDs, string(s.ID))
		if h.HasVote() && !givenUp || !givenUp && len(r.servers()) <= replicated.LeastVoters {
			continue
		}
		if store.Member(s.ID) == r.self && l.StepDown() == nil {
			return // its successor takes its vote, and nobody waits for an election timeout
		}
		if err := r.raft.RemoveServer(s.ID, 0, changeWait).Error(); err != nil {
			l.cfg.Logger.Warn("take the vote of a host", "member", string(s.ID), "error", err)
			return
		}
		l.cfg.Logger.Info("a member was removed", "member", string(s.ID))
	}
}
