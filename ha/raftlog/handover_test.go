package raftlog

import (
	"testing"
	"time"

	"bumpless/ha/replicated"
)

// Raft refuses all proposals until an attempt to hand over has ended.
func TestTheLogGoesOnAfterAttemptsToHandOverToAHostThatIsOff(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	leader, off := s.stopFollower()
	time.Sleep(3 * time.Second) // heartbeats fail
	for range 2 {
		if err := s.logs[leader].HandOver(off); err == nil {
			t.Fatal("HandOver() to a host that is off = nil; want an error")
		}
		time.Sleep(time.Second)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.propose(register("z"))
	}()
	select {
	case <-done:
	case <-time.After(5 * time.Second):
		t.Error("the log takes no proposal 5 s after the last attempt")
	}
}

// A leader that takes its own vote leaves the others without leases until they miss its heartbeats.
func TestALeaderThatIsRemovedHandsOverFirst(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	leader, follower := "", "witness"
	for name := range s.logs {
		leader, _ = s.propose(register(name))
	}
	if leader == follower {
		follower = "host-a"
	}
	_, r := s.propose(replicated.Command{By: replicated.Requester{Name: "eve", Role: "ENGINEER"}, RemoveHost: &replicated.RemoveHost{Host: leader}})
	must(t, r.Err())
	s.eventually("the removed host has no vote", func() bool { return !s.logs[follower].Votes()[leader] })
	if s.logs[follower].Leader() == leader {
		t.Errorf("%s has lost its vote while it led", leader)
	}
}
