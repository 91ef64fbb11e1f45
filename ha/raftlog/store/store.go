package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
)

// Store keeps a log on disk and answers from memory. Hashicorp's raft panics when it
// cannot read an entry or write its term; here reading cannot fail, and a failed write
// ends the replica before raft learns of it:
//
//   - OnFailure closes the replica's connections first, so that nothing which was not
//     written leaves this host;
//   - then the write of a term "succeeds", since raft would panic, and every other fails.
//
// The log is short, so that memory holds it easily: a snapshot is taken after a few
// hundred entries.
type Store struct {
	*raft.InmemStore      // what is on disk, for reading
	disk             Disk // nil: this log is in memory only
	// OnFailure is called once, on one of raft's goroutines, before the failed write returns.
	OnFailure func(error)
	// OnSlow is told how long a write took that took SlowWrite or more.
	OnSlow    func(time.Duration)
	hungAfter time.Duration

	ending sync.Once
	mu     sync.Mutex
	failed error // set when OnFailure has returned
}

// Disk is raft.db.
type Disk interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// Wrap puts something between the log and its disk, as a test does that needs a slow one.
func (s *Store) Wrap(with func(Disk) Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disk = with(s.disk)
}

const (
	startTimeout = 2 * time.Second // for another daemon's lock on raft.db
	// reserved bytes on disk: the log can be written when other files fill the disk.
	reserved = 8 << 20
	// maxEntries in raft.db; more means that its keys are damaged.
	maxEntries = 1 << 20
	// A write that takes SlowWrite is reported; after HungWrite the disk counts as dead.
	SlowWrite = time.Second
	HungWrite = 10 * time.Second
)

// ErrDamaged: the file's content is not what was written.
var ErrDamaged = errors.New("the file is damaged")

// Keys in raft.db beside raft's own.
var (
	keyMember   = []byte("Member")
	keyHardware = []byte("Hardware")
)

func newStore() *Store {
	return &Store{InmemStore: raft.NewInmemStore(), OnFailure: func(error) {}, OnSlow: func(time.Duration) {}, hungAfter: HungWrite}
}

// InMemory is for a member that does not vote.
func InMemory(self Member) *Store {
	s := newStore()
	_ = s.InmemStore.Set(keyMember, []byte(self)) // in memory: cannot fail
	return s
}

// Open opens or makes raft.db in dir and reads all of it. ErrDamaged means that the
// file must be set aside.
func Open(dir, name string, hardware []string) (s *Store, self Member, err error) {
	path := filepath.Join(dir, "raft.db")
	s = newStore()
	err = guarded(func() error {
		_, missing := os.Stat(path)
		if errors.Is(missing, os.ErrNotExist) {
			if err := makeStore(dir, path, NewMember(name, true)); err != nil {
				return err
			}
		}
		reserve(path)
		bolt, err := openBolt(path)
		if err != nil {
			return err
		}
		s.disk = bolt
		self, err = s.load(name, hardware)
		return err
	})
	if err != nil {
		if s.disk != nil {
			_ = guarded(s.disk.Close) // what counts is err
		}
		return nil, "", fmt.Errorf("raft.db: %w", err)
	}
	return s, self, nil
}

// makeStore writes a whole new file under another name first: after a power cut there is
// either none or one that names its member.
func makeStore(dir, path string, self Member) error {
	begun := path + ".new"
	if err := os.Remove(begun); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	disk, err := openBolt(begun)
	if err != nil {
		return err
	}
	if err := errors.Join(disk.Set(keyMember, []byte(self)), disk.Close()); err != nil {
		return err
	}
	if err := os.Rename(begun, path); err != nil {
		return err
	}
	return syncDir(dir)
}

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	disk, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: startTimeout}, MsgpackUseNewTimeFormat: true})
	var errno syscall.Errno
	switch {
	case err == nil, errors.As(err, &errno): // the disk's own error
		return disk, err
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, errors.New("another process holds the file: does another daemon of this host still run?")
	}
	return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
}

// reserve room for the log, as much as there is.
func reserve(path string) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return // opening it again says why
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Size() == 0 {
		return // bbolt would take zeros for its header
	}
	for size := int64(reserved); size >= 1<<20; size /= 2 {
		if unix.Fallocate(int(f.Fd()), 0, 0, size) == nil {
			return
		}
	}
}

// load reads the file into memory, and writes once: a file that can be read and not
// written is of no use.
func (s *Store) load(name string, hardware []string) (Member, error) {
	text, err := s.disk.Get(keyMember)
	if err != nil {
		return "", fmt.Errorf("%w: it names no member", ErrDamaged)
	}
	self, err := ParseMember(string(text))
	if err != nil || self.Name() != name {
		return "", fmt.Errorf("%w: it is of %.100q and not of host %s", ErrDamaged, text, name)
	}
	if before := s.hardware(); !sameMachine(before, hardware) {
		self = NewMember(name, true)
	} else { // a port whose driver comes late is missing now and then
		hardware = slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, hardware))))
	}
	if err := errors.Join(s.disk.Set(keyMember, []byte(self)), s.disk.Set(keyHardware, []byte(strings.Join(hardware, " ")))); err != nil {
		return "", err
	}
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} { // raft's own names
		if v, err := s.disk.GetUint64([]byte(key)); err == nil {
			_ = s.InmemStore.SetUint64([]byte(key), v)
		}
	}
	if v, err := s.disk.Get([]byte("LastVoteCand")); err == nil {
		_ = s.InmemStore.Set([]byte("LastVoteCand"), v)
	}
	return self, s.loadEntries()
}

// hardware of the machine on which the log was written.
func (s *Store) hardware() []string {
	text, err := s.disk.Get(keyHardware)
	if err != nil {
		return nil // a new log
	}
	return strings.Fields(string(text))
}

// sameMachine tells whether the log was written on this machine. A disk, or its image, that
// was put into another one must not vote as the first one does: that may be alive.
func sameMachine(before, hardware []string) bool {
	if len(before) == 0 || len(hardware) == 0 {
		return true // nothing tells them apart
	}
	return slices.ContainsFunc(hardware, func(port string) bool { return slices.Contains(before, port) })
}

func (s *Store) loadEntries() error {
	first, err := s.disk.FirstIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	last, err := s.disk.LastIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if first > last || last-first > maxEntries {
		return fmt.Errorf("%w: entries from %d to %d", ErrDamaged, first, last)
	}
	for i := first; i <= last && last > 0; i++ {
		var entry raft.Log
		err := s.disk.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			continue // a snapshot from the leader may leave a hole; see CheckSnapshots
		}
		if err != nil || entry.Index != i {
			return fmt.Errorf("%w: entry %d cannot be read: %w", ErrDamaged, i, err)
		}
		_ = s.InmemStore.StoreLog(&entry)
	}
	return nil
}

// guarded turns what damaged pages do to bbolt, a panic or a fault in mapped memory, into
// ErrDamaged.
func guarded(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, p)
		}
	}()
	return f()
}

func (s *Store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *Store) StoreLogs(entries []*raft.Log) error {
	return s.write(func() error { return s.disk.StoreLogs(entries) }, func() error { return s.InmemStore.StoreLogs(entries) })
}

func (s *Store) DeleteRange(first, last uint64) error {
	return s.write(func() error { return s.disk.DeleteRange(first, last) }, func() error { return s.InmemStore.DeleteRange(first, last) })
}

func (s *Store) Set(key, value []byte) error {
	return s.write(func() error { return s.disk.Set(key, value) }, func() error { return s.InmemStore.Set(key, value) })
}

// SetUint64 writes raft's term and the term of its vote. A vote that was not written is
// not given; a term that was not written is a secret of this replica, which has ended.
func (s *Store) SetUint64(key []byte, value uint64) error {
	err := s.write(func() error { return s.disk.SetUint64(key, value) }, func() error { return s.InmemStore.SetUint64(key, value) })
	if err != nil && string(key) == "CurrentTerm" {
		return nil
	}
	return err
}

// write to disk, then to memory.
func (s *Store) write(disk, memory func() error) error {
	if s.disk == nil {
		return memory()
	}
	if err := s.failure(); err != nil {
		return err
	}
	begun := time.Now()
	hung := time.AfterFunc(s.hungAfter, func() { s.Fail(fmt.Errorf("a write has taken more than %v", s.hungAfter)) })
	err := guarded(disk)
	hung.Stop()
	if took := time.Since(begun); took > SlowWrite {
		s.OnSlow(took)
	}
	if err != nil {
		s.Fail(err)
	}
	if err := s.failure(); err != nil {
		return err
	}
	return memory()
}

func (s *Store) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}

// Fail ends the replica, and returns when that is so; the first cause stands.
func (s *Store) Fail(err error) {
	s.ending.Do(func() {
		s.OnFailure(err)
		s.mu.Lock()
		s.failed = err
		s.mu.Unlock()
	})
}

func (s *Store) Close() error {
	if s.disk == nil {
		return nil
	}
	return guarded(s.disk.Close)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
