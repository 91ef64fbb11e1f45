package raftlog

import (
	"testing"
	"time"

	"bumpless/ha/replicated"
)

// Raft rejects all proposals while a leadership transfer is pending, so a transfer to a dead host must fail early.
func TestHandOverToDeadHostDoesNotBlock(t *testing.T) {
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
		t.Error("Propose() still blocks 5 s after the last transfer attempt")
	}
}

// A leader that is to be removed must hand over its leadership first. If it removed itself, the other hosts could not
// renew their leases until the election timeout had passed.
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
	_, r := s.propose(replicated.Command{
		By:         replicated.Requester{Name: "eve", Role: "ENGINEER"},
		RemoveHost: &replicated.RemoveHost{Host: leader},
	})
	must(t, r.Err())
	s.eventually("the removed host has no vote", func() bool { return !s.logs[follower].Votes()[leader] })
	if s.logs[follower].Leader() == leader {
		t.Errorf("%s was removed while it was still the leader", leader)
	}
}
