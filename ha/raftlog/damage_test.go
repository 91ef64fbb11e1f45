package raftlog

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
)

// overwrite replaces the given number of 4 KiB pages of a file, starting at page first, with the bytes from with.
func overwrite(t *testing.T, path string, first, pages int, with func([]byte)) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	b := make([]byte, 4096*pages)
	with(b)
	_, err = f.WriteAt(b, int64(first)*4096)
	must(t, err)
	must(t, f.Close())
}

func zeros([]byte)     {}
func garbage(b []byte) { rand.Read(b) }

func TestHostRejoinsAfterLogDamage(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	for range 10 {
		s.propose(register("x"))
	}
	for _, c := range []struct {
		what   string
		aside  bool // the log must be quarantined
		damage func(dir, db string)
	}{
		{"raft.db of no length", true, func(_, db string) { must(t, os.Truncate(db, 0)) }},
		{"raft.db cut to one page", true, func(_, db string) { must(t, os.Truncate(db, 4096)) }},
		{"raft.db cut behind its header", true, func(_, db string) { must(t, os.Truncate(db, 3*4096)) }},
		{"both headers zeroed", true, func(_, db string) { overwrite(t, db, 0, 2, zeros) }},
		{"one header of garbage", false, func(_, db string) { overwrite(t, db, 0, 1, garbage) }},
		{"data pages of garbage", true, func(_, db string) { overwrite(t, db, 2, 12, garbage) }},
		{"data pages zeroed", true, func(_, db string) { overwrite(t, db, 2, 12, zeros) }},
		{"raft.db gone", true, func(dir, db string) {
			must(t, os.MkdirAll(filepath.Join(dir, "snapshots/2-3-1700000000000"), 0o700))
			must(t, os.Remove(db))
		}},
		{"an empty snapshot", false, func(dir, _ string) {
			snapshot := filepath.Join(dir, "snapshots/2-3-1700000000000")
			must(t, os.MkdirAll(snapshot, 0o700))
			must(t, os.WriteFile(filepath.Join(snapshot, "meta.json"), nil, 0o600))
			must(t, os.WriteFile(filepath.Join(snapshot, "state.bin"), nil, 0o600))
		}},
		{"a snapshot half written", false, func(dir, _ string) {
			must(t, os.MkdirAll(filepath.Join(dir, "snapshots/2-3-1700000000000.tmp"), 0o700))
		}},
		{"a new raft.db half written", false, func(_, db string) {
			must(t, os.WriteFile(db+".new", []byte("bolt"), 0o600))
		}},
	} {
		t.Log(c.what)
		before := s.logs["host-b"].running().self
		s.stop("host-b")
		dir := s.dirOf("host-b")
		c.damage(dir, filepath.Join(dir, "raft.db"))
		s.open("host-b")
		s.allVote()
		l := s.logs["host-b"]
		s.eventually("host-b knows host x", func() bool { _, known := l.State().Hosts["x"]; return known })
		if aside, renewed := l.Health().SetAside != "", l.running().self != before; aside != c.aside ||
			renewed != c.aside {
			t.Errorf("%s: quarantined %v, new member ID %v; want both %v (%s)",
				c.what, aside, renewed, c.aside, l.Health().SetAside)
		}
	}
	if kept, err := filepath.Glob(filepath.Join(s.dirOf("host-b"), "set-aside-*", "raft.db")); err != nil ||
		len(kept) < 6 {
		t.Errorf("%d damaged files are kept, %v; want at least 6", len(kept), err)
	}
}

func TestTruncatedSnapshotKeepsMemberID(t *testing.T) {
	t.Parallel()
	s := newStartedSite(t)
	s.propose(register("x"))
	l := s.logs["host-b"]
	s.eventually("host-b knows host x", func() bool { _, known := l.State().Hosts["x"]; return known })
	must(t, l.running().raft.Snapshot().Error())
	self := l.running().self
	s.stop("host-b")
	states, err := filepath.Glob(filepath.Join(s.dirOf("host-b"), "snapshots/*/state.bin"))
	if err != nil || len(states) != 1 {
		t.Fatalf("%d snapshots, %v; want 1", len(states), err)
	}
	must(t, os.Truncate(states[0], 10))
	s.open("host-b")
	s.allVote()
	if got := s.logs["host-b"].running().self; got != self {
		t.Errorf("host-b has member ID %s; want %s, because its log is intact", got, self)
	}
}
