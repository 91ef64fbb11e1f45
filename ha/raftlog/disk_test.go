package raftlog

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"bumpless/ha/raftlog/store"

	"github.com/hashicorp/raft"
)

// slowDisk delays each write of log entries.
type slowDisk struct {
	store.Disk
	takes time.Duration
}

func (d slowDisk) StoreLogs(entries []*raft.Log) error {
	time.Sleep(d.takes)
	return d.Disk.StoreLogs(entries)
}

func TestDiskFailureMakesLeaderNonVoter(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	was, _ := s.propose(register("x"))
	l, dir := s.logs[was], s.dirOf(was)
	voter := l.running().self
	must(t, os.Rename(dir, dir+".away")) // simulate a lost disk by replacing the folder with a file
	must(t, os.WriteFile(dir, nil, 0o600))
	l.running().store.Fail(errors.New("input/output error"))
	s.eventually("the site has another leader, which the host knows", func() bool {
		return l.Leader() != "" && l.Leader() != was
	})
	_, r := s.propose(register("y"))
	s.eventually("the host follows the log", func() bool { return l.State().Index >= r.Index })
	if got := l.Health().Disk; !strings.Contains(got, "its guests keep running") {
		t.Errorf("Health().Disk = %q; want what happens to the guests", got)
	}
	if l.running().votes() {
		t.Error("the host votes without a disk")
	}
	must(t, os.Remove(dir))
	must(t, os.Rename(dir+".away", dir))
	s.eventually("the host votes again", func() bool { return l.running().votes() && l.running().isActiveMember() })
	if got := l.running().self; got != voter {
		t.Errorf("the host has member ID %s; want %s, because its log was intact", got, voter)
	}
	s.eventually("the disk warning is cleared", func() bool { return l.Health().Disk == "" })
	s.eventually("the in-memory member is removed", func() bool { return len(l.Members(was)) == 1 })
}

func TestSlowDiskTransfersLeadership(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	was, _ := s.propose(register("x"))
	l := s.logs[was]
	l.running().store.Wrap(func(d store.Disk) store.Disk { return slowDisk{d, store.SlowWrite + 200*time.Millisecond} })
	s.propose(register("y"))
	s.eventually("another host leads", func() bool { return l.Leader() != "" && l.Leader() != was })
	if got := l.Health().Disk; !strings.Contains(got, "a write took") {
		t.Errorf("Health().Disk = %q; want the time of the write", got)
	}
}
