package raftlog

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

// lose deletes the host's Raft log from its disk.
func (s *site) lose(id string) {
	s.t.Helper()
	must(s.t, os.RemoveAll(s.dirOf(id)))
}

func TestNoAutomaticBootstrap(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a", "host-b", "witness")
	time.Sleep(3 * time.Second) // six election timeouts
	for id, l := range s.logs {
		if l.Leader() != "" || l.State().Index != 0 {
			t.Errorf("%s knows the leader %q at index %d; want none", id, l.Leader(), l.State().Index)
		}
		if got := l.Health().Waiting; !strings.Contains(got, "`bumpless site recover`") {
			t.Errorf("%s waits for %q; want `bumpless site recover` named", id, got)
		}
	}
}

func TestLostLogMakesNewMember(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	_, r := s.propose(register("x"))
	before := s.logs["host-b"].running().self
	s.stop("host-b")
	s.lose("host-b")
	s.open("host-b")
	s.allVote()
	l := s.logs["host-b"]
	if now := l.running().self; now == before {
		t.Errorf("host-b is %s again; want another member", now)
	}
	s.eventually("the new member has the log", func() bool { return l.State().Index >= r.Index })
	s.eventually("the old member is forgotten", func() bool {
		return suffrage(l.running().servers(), before) == absent
	})
}

func TestTwoLostLogsFormNoSecondSite(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	s.propose(register("x"))
	for _, id := range []string{"host-b", "witness"} {
		s.stop(id)
		s.lose(id)
	}
	s.open("host-b", "witness")
	time.Sleep(3 * time.Second)
	for id, l := range s.logs {
		if l.Term() != 0 {
			t.Errorf("%s leads; want no leader: a quorum of the log is lost", id)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var refused *Refusal
	if _, err := s.logs["host-b"].Begin(ctx, BeginOptions{}); !errors.As(err, &refused) ||
		!strings.Contains(refused.Text, "host-a has a Raft log") {
		t.Errorf("Begin() next to a host with a log = %v; want it refused", err)
	}
	if _, err := s.logs["host-a"].Recover(ctx, BeginOptions{}); err != nil {
		t.Fatalf("Recover() on the host that has the log: %v", err)
	}
	s.allVote()
	for id, l := range s.logs {
		s.eventually(id+" has what was known", func() bool { _, known := l.State().Hosts["x"]; return known })
	}
	if site := s.logs["host-a"].State().Site; len(site.Replaced) != 1 || len(site.Unconfirmed) != 2 {
		t.Errorf("after Recover() the site is %+v; want one replaced id, and both others unconfirmed", site)
	}
}

func TestHostRejoinsAfterRecover(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	s.propose(register("x"))
	for _, id := range []string{"host-b", "witness"} {
		s.stop(id)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	s.eventually("the leader has noticed", func() bool { return s.logs["host-a"].Leader() == "" })
	if _, err := s.logs["host-a"].Recover(ctx, BeginOptions{}); err == nil {
		t.Fatal("Recover() succeeded with unreachable hosts; want an error unless they are listed as absent")
	}
	_, err := s.logs["host-a"].Recover(ctx, BeginOptions{Absent: []string{"host-b", "witness"}})
	must(t, err)
	s.open("host-b")
	s.allVote()
	if got := s.logs["host-b"].Health().SetAside; got == "" {
		t.Error("host-b does not report that its log was quarantined")
	}
}

func TestConcurrentBootstrapHasOneWinner(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a", "host-b", "witness")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	results := make(chan error, 2)
	for _, id := range []string{"host-a", "host-b"} {
		go func() { _, err := s.logs[id].Begin(ctx, BeginOptions{}); results <- err }()
	}
	first, second := <-results, <-results
	if (first == nil) == (second == nil) {
		t.Errorf("Begin() on two hosts at once = %v and %v; want one of them refused", first, second)
	}
	s.allVote()
}

func TestUnsafeBootstrapIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a", "host-b")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := s.logs["host-a"].Begin(ctx, BeginOptions{})
	if err == nil || !strings.Contains(err.Error(), "--absent witness") {
		t.Errorf("Begin() with an unreachable witness = %v; want `--absent witness` named", err)
	}
	s.logs["host-b"].cfg.Guests = func() ([]string, error) { return []string{"main1"}, nil }
	_, err = s.logs["host-a"].Begin(ctx, BeginOptions{Absent: []string{"witness"}})
	if err == nil || !strings.Contains(err.Error(), "main1") {
		t.Errorf("Begin() next to a host that runs main1 = %v; want main1 named", err)
	}
	s.logs["host-b"].cfg.Guests = func() ([]string, error) { return nil, nil }
	unconfirmed, err := s.logs["host-a"].Begin(ctx, BeginOptions{Absent: []string{"witness"}, DryRun: true})
	if err != nil || len(unconfirmed) != 1 || s.logs["host-a"].Leader() != "" {
		t.Errorf("Begin(dry run) = %v, %v with leader %q; want the witness unconfirmed, and nothing done",
			unconfirmed, err, s.logs["host-a"].Leader())
	}
}

func TestTheAddressesOfALANMayChangeHostByHost(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	s.propose(register("x"))
	for i, p := range s.peers { // change the addresses on LAN A
		s.peers[i].Addresses = []string{freeAddress(t), p.Addresses[1]}
	}
	for _, p := range s.peers {
		s.stop(p.ID)
		s.open(p.ID)
		s.allVote()
		s.propose(register("after-" + p.ID))
	}
}

func TestLANsMayBeSwappedHostByHost(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	for i, p := range s.peers {
		s.peers[i].Addresses = []string{p.Addresses[1], p.Addresses[0]}
	}
	for _, p := range s.peers {
		s.stop(p.ID)
		s.open(p.ID)
		s.allVote()
	}
}

// An operator who bootstraps a host and wrongly declares a running host absent creates a second, independent cluster.
// The hosts cannot repair that automatically, but they must report it.
func TestTwoLogsOfOneSiteAreReported(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for i, id := range []string{"host-a", "host-b"} {
		s.open(id)
		_, err := s.logs[id].Begin(ctx, BeginOptions{Absent: []string{"witness", s.peers[1-i].ID}})
		must(t, err)
		s.stop(id)
	}
	s.open("host-a", "host-b")
	for id, l := range s.logs {
		s.eventually(id+" warns of the other log", func() bool {
			return strings.Contains(l.Health().OtherSite, "another site")
		})
	}
}
