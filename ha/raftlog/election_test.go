package raftlog

import (
	"strings"
	"testing"
	"time"

	"bumpless/ha/replicated"
)

func TestTheElectionTimeoutChangesWhileTheLogRuns(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	const election = 600 * time.Millisecond
	for id, l := range s.logs {
		// Raft was started with an election timeout of 500 ms, which fixes its leader lease timeout at 500 ms. A
		// running Raft instance rejects any election timeout below that.
		for _, tt := range [][2]time.Duration{{100 * time.Millisecond, 500 * time.Millisecond}, {election, election}} {
			l.SetElection(tt[0])
			if got := l.running().raft.ReloadableConfig().HeartbeatTimeout; got != tt[1] {
				t.Errorf("%s: after SetElection(%v) raft has %v; want %v", id, tt[0], got, tt[1])
			}
		}
	}
	for id, l := range s.logs {
		s.eventually(id+" leads or has restarted its replica", func() bool {
			return l.Term() != 0 || l.running().election == election
		})
	}
	_, r := s.propose(register("x"))
	must(t, r.Err())
	for id, l := range s.logs {
		s.eventually(id+" knows host x", func() bool { _, ok := l.State().Hosts["x"]; return ok })
	}
}

func TestALaggingFollowerReceivesTheLargestConfigurations(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	s.stop("witness")
	const revisions = 2 * entriesPerRequest
	for base := range uint64(revisions) {
		c := replicated.SetConfig{
			Base:     base,
			Settings: strings.Repeat(string(rune('a'+base)), replicated.MaxSettings),
			Timing:   replicated.Timing{LeaseMs: 3000, WatchdogTimeoutMs: 4000, PetIntervalMs: 500, ElectionMs: 500},
		}
		for _, p := range s.peers {
			c.Hosts = append(c.Hosts, replicated.HostSpec{Name: p.ID, Role: replicated.Server})
		}
		// if an election makes the test propose this twice, the duplicate is refused as stale
		s.propose(replicated.Command{SetConfig: &c})
	}
	s.open("witness")
	s.eventually("the witness has the last revision", func() bool {
		return s.logs["witness"].State().Config.Revision == revisions
	})
}
