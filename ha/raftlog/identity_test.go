package raftlog

import (
	"context"
	"strings"
	"testing"

	"bumpless/ha/replicated"
)

// recoverAlone stops all other hosts, and recovers the Raft log on the given host.
func (s *site) recoverAlone(id string) replicated.Lineage {
	s.t.Helper()
	var absent []string
	for _, p := range s.peers {
		if p.ID == id {
			continue
		}
		if absent = append(absent, p.ID); s.logs[p.ID] != nil {
			s.stop(p.ID)
		}
	}
	s.eventually(id+" knows no leader", func() bool { return s.logs[id].Leader() == "" })
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := s.logs[id].Recover(ctx, BeginOptions{Absent: absent})
	must(s.t, err)
	return s.logs[id].Identity().Log
}

func (s *site) allFollow(want replicated.Lineage) {
	s.t.Helper()
	for id, l := range s.logs {
		s.eventually(id+" has the newest log", func() bool {
			return l.Identity().Log.ID == want.ID && l.State().Site.ID == want.ID
		})
	}
	s.allVote()
}

// The recovered host returns last and is not the leader at that moment. The old hosts have elected a leader.
func TestRecoveredLogWinsAgainstAQuorumOfTheOldLog(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	recovered := s.recoverAlone("host-a")
	s.stop("host-a")
	s.open("host-b", "witness")
	s.propose(register("lost"))
	s.open("host-a")
	s.allFollow(recovered)
	for id, l := range s.logs {
		if _, known := l.State().Hosts["lost"]; known {
			t.Errorf("%s keeps an entry of the superseded log", id)
		}
	}
}

func TestTwoRecoveredLogsBecomeOne(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	s.propose(register("x"))
	s.stop("host-b")
	first := s.recoverAlone("host-a")
	s.stop("host-a")
	s.open("host-b")
	winner := s.recoverAlone("host-b")
	if first.Supersedes(winner) { // both recoveries took place within the clock's resolution
		winner = first
	}
	s.open("host-a", "witness")
	s.allFollow(winner)
}

// The site is bootstrapped again on host-a and restored from a backup. The other hosts return with their old log.
func TestRestoredSiteSupersedesTheSavedLog(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	saved := s.logs["host-a"].Identity().Log
	for _, p := range s.peers {
		s.stop(p.ID)
	}
	s.lose("host-a")
	s.open("host-a")
	s.begin()
	s.propose(replicated.Command{
		By:           replicated.Requester{Name: "eve", Role: "ENGINEER"},
		ContinueSite: &replicated.ContinueSite{Origin: saved.Origin, Incarnation: saved.NextIncarnation(0)},
	})
	restored := s.logs["host-a"].State().Site.Lineage
	s.open("host-b", "witness")
	s.allFollow(restored)
}

func TestMemberOfAnotherLogOfTheSiteIsNotAdmitted(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.open("host-a")
	s.begin()
	s.propose(register("x"))
	l := s.logs["host-a"]
	a := l.handleQuery("host-b", query{Join: "host-b/0123456789abcdef", Site: l.Identity().Log.Origin, Log: "earlier"})
	if n := len(l.running().servers()); n != 1 || !strings.Contains(a.Refused, "another Raft log of this site") {
		t.Errorf("handleQuery() = %+v, and the log has %d members; want a refusal and 1 member", a, n)
	}
}

func TestFollowerRefusesStrangers(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	s.propose(register("x"))
	_, r := s.propose(replicated.Command{
		By:          replicated.Requester{Name: "eve", Role: "ENGINEER"},
		ReplaceHost: &replicated.ReplaceHost{Host: "x", Members: []string{"x/01"}},
	})
	s.propose(replicated.Command{
		By:        replicated.Requester{Name: "host-a", Role: replicated.RoleHost},
		AdmitBoot: &replicated.AdmitBoot{Host: "x", Boot: "original"},
	})
	l := s.logs["witness"]
	s.eventually("the witness has the state", func() bool { return l.State().Index > r.Index })
	for _, id := range []string{"host-a", "host-b"} {
		s.stop(id)
	}
	l.SetElection(patience) // a machine counts as alive for the rest of the test
	own := l.Identity().Log
	older, foreign := own, own
	older.ID, older.Incarnation = "older", own.Incarnation-1
	foreign.ID, foreign.Origin, foreign.Incarnation = "foreign", "foreign", own.Incarnation+1
	for _, c := range []struct {
		what   string
		sender replicated.Identity
		want   string // a part of the refusal, or "" for none
	}{
		{"another host's member", replicated.Identity{Log: own, Member: "host-a/02"}, "may not act"},
		{"a replaced machine", replicated.Identity{Log: own, Member: "x/01"}, "retired"},
		{"a superseded log", replicated.Identity{Log: older, Member: "x/02"}, "newer Raft log"},
		{"another site", replicated.Identity{Log: foreign, Member: "x/02"}, "another site"},
		{"no log", replicated.Identity{Member: "x/02"}, "no Raft log"},
		{"a clone that speaks first", replicated.Identity{Log: own, Member: "x/02", Boot: "clone"}, ""},
		{"the admitted boot", replicated.Identity{Log: own, Member: "x/02", Boot: "original"}, ""},
		{"the clone again", replicated.Identity{Log: own, Member: "x/02", Boot: "clone"}, "another machine"},
	} {
		to := l.stream.attached()
		got := l.stream.refusalReason("x", greeting{kindRaft, string(to.self), c.sender}, to)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: refusalReason() = %q; want %q", c.what, got, c.want)
		}
	}
	if got := l.Identity().Log; got != own {
		t.Errorf("the witness has the log %+v; want %+v", got, own)
	}
}
