package raftlog

import (
	"testing"
	"time"
)

// Without the transport wrapper, Raft backs off for 10 s between attempts to reach a host that has been off that long.
func TestReturningHostCatchesUpQuickly(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	_, follower := s.stopFollower()
	time.Sleep(14 * time.Second)
	s.open(follower)
	began := time.Now()
	s.eventually("the host that returned has the state", func() bool {
		return len(s.logs[follower].State().Hosts) == 2
	})
	if took := time.Since(began); took > 4*time.Second {
		t.Errorf("the host had the state %v after its return; want less than 4 s", took)
	}
}

// stopFollower stops one follower and then commits a command without it.
func (s *site) stopFollower() (leader, off string) {
	s.t.Helper()
	leader, _ = s.propose(register("x"))
	off = "witness"
	if leader == off {
		off = "host-a"
	}
	s.stop(off)
	_, r := s.propose(register("y"))
	must(s.t, r.Err())
	return leader, off
}
