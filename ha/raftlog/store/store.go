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

	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
)

// Store writes a Raft log to disk and serves reads from memory. hashicorp/raft panics if it cannot read an entry or
// write its term. With Store, reads cannot fail, and a failed write stops the replica before Raft sees the error:
//
//   - First, OnFailure closes the replica's connections, so that no unwritten data leaves this host.
//   - From then on, all writes fail, except that writes of the term pretend to succeed to avoid the panic.
//
// The log fits easily in memory, because a snapshot is taken every few hundred entries.
type Store struct {
	*raft.InmemStore      // mirrors the disk and serves all reads
	disk             Disk // nil if the log is in memory only
	// OnFailure is called once, on one of raft's goroutines, before the failed write returns.
	OnFailure func(error)
	// OnSlow is called with the duration of each write that takes longer than SlowWrite.
	OnSlow func(time.Duration)
	// OnAppend is called after entries have been stored.
	OnAppend  func()
	hungAfter time.Duration

	ending  sync.Once
	mu      sync.Mutex
	failed  error // set when OnFailure has returned
	lineage replicated.Lineage
}

// Disk is the persistent part of a Store, normally the file raft.db.
type Disk interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// Wrap replaces the store's Disk with wrap(disk). Tests use it to simulate a slow disk.
func (s *Store) Wrap(wrap func(Disk) Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disk = wrap(s.disk)
}

const (
	startTimeout = 2 * time.Second // how long to wait for another daemon to unlock raft.db
	// reserved is the number of bytes preallocated for raft.db, so that it stays writable when the disk is full.
	reserved = 8 << 20
	// maxEntries is the largest plausible number of entries in raft.db. More means that its keys are corrupt.
	maxEntries = 1 << 20
	// SlowWrite is the duration above which a write is reported as slow. After HungWrite, the disk counts as failed.
	SlowWrite = time.Second
	HungWrite = 10 * time.Second
)

// ErrDamaged means that a file of the Raft log is corrupt or incomplete.
var ErrDamaged = errors.New("the file is damaged")

// Keys that this package stores in raft.db in addition to the keys of Raft.
var (
	keyMember   = []byte("Member")
	keyHardware = []byte("Hardware")
	keyLineage  = []byte("Lineage")
)

func newStore() *Store {
	return &Store{
		InmemStore: raft.NewInmemStore(),
		OnFailure:  func(error) {},
		OnSlow:     func(time.Duration) {},
		OnAppend:   func() {},
		hungAfter:  HungWrite,
	}
}

// InMemory returns a store without a disk, for a member that does not vote.
func InMemory(self Member) *Store {
	s := newStore()
	_ = s.InmemStore.Set(keyMember, []byte(self)) // in memory: cannot fail
	return s
}

// Open opens or creates raft.db in dir and reads it into memory. name is the host's name, and hardware lists its MAC
// addresses. If Open returns ErrDamaged, the caller must quarantine the file.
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
			_ = guarded(s.disk.Close) // err is the error to report
		}
		return nil, "", fmt.Errorf("raft.db: %w", err)
	}
	return s, self, nil
}

// makeStore creates raft.db atomically, so that a power cut cannot leave a file without a member ID.
func makeStore(dir, path string, self Member) error {
	start := path + ".new"
	if err := os.Remove(start); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	disk, err := openBolt(start)
	if err != nil {
		return err
	}
	if err := errors.Join(disk.Set(keyMember, []byte(self)), disk.Close()); err != nil {
		return err
	}
	if err := os.Rename(start, path); err != nil {
		return err
	}
	return syncDir(dir)
}

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	disk, err := raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             &bbolt.Options{Timeout: startTimeout},
		MsgpackUseNewTimeFormat: true,
	})
	var errno syscall.Errno
	switch {
	case err == nil, errors.As(err, &errno): // a system call error indicates a disk problem, not corruption
		return disk, err
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, errors.New("the file is locked by another process; " +
			"check whether a second daemon is running on this host")
	}
	return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
}

// reserve preallocates up to reserved bytes for the file, or less if the disk is nearly full.
func reserve(path string) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return // openBolt will report the same error
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Size() == 0 {
		return // bbolt would read preallocated zeros as its header
	}
	for size := int64(reserved); size >= 1<<20; size /= 2 {
		if unix.Fallocate(int(f.Fd()), 0, 0, size) == nil {
			return
		}
	}
}

// load reads the file into memory and returns its member ID. It also writes to the file, to detect a read-only disk
// early.
func (s *Store) load(name string, hardware []string) (Member, error) {
	text, err := s.disk.Get(keyMember)
	if err != nil {
		return "", fmt.Errorf("%w: it contains no member ID", ErrDamaged)
	}
	self, err := ParseMember(string(text))
	if err != nil || self.Name() != name {
		return "", fmt.Errorf("%w: it belongs to member %.100q, not to host %s", ErrDamaged, text, name)
	}
	if before := s.hardware(); !sameMachine(before, hardware) {
		self = NewMember(name, true)
	} else { // keep the stored MAC addresses too, because a port is missing now if its driver loads late
		hardware = slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, hardware))))
	}
	if err := errors.Join(s.disk.Set(keyMember, []byte(self)),
		s.disk.Set(keyHardware, []byte(strings.Join(hardware, " ")))); err != nil {
		return "", err
	}
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} { // the keys that hashicorp/raft uses
		if v, err := s.disk.GetUint64([]byte(key)); err == nil {
			_ = s.InmemStore.SetUint64([]byte(key), v)
		}
	}
	if v, err := s.disk.Get([]byte("LastVoteCand")); err == nil {
		_ = s.InmemStore.Set([]byte("LastVoteCand"), v)
	}
	return self, errors.Join(s.loadLineage(), s.loadEntries())
}

// hardware returns the MAC addresses of the machine that wrote the log.
func (s *Store) hardware() []string {
	text, err := s.disk.Get(keyHardware)
	if err != nil {
		return nil // a new log
	}
	return strings.Fields(string(text))
}

// sameMachine reports whether the log was written on this machine, by comparing MAC addresses. A disk that was moved or
// cloned to another machine must not vote under the old member ID, because the original may still be running.
func sameMachine(before, hardware []string) bool {
	if len(before) == 0 || len(hardware) == 0 {
		return true // no addresses to compare
	}
	return replicated.SameMachine(before, hardware)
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
		return fmt.Errorf("%w: implausible entry range %d to %d", ErrDamaged, first, last)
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

// guarded calls f and converts a panic or memory fault into ErrDamaged. Corrupt pages cause both in bbolt.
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
	defer s.OnAppend()
	return s.write(func() error { return s.disk.StoreLogs(entries) }, func() error {
		return s.InmemStore.StoreLogs(entries)
	})
}

func (s *Store) DeleteRange(first, last uint64) error {
	return s.write(func() error { return s.disk.DeleteRange(first, last) }, func() error {
		return s.InmemStore.DeleteRange(first, last)
	})
}

func (s *Store) Set(key, value []byte) error {
	return s.write(func() error { return s.disk.Set(key, value) }, func() error { return s.InmemStore.Set(key, value) })
}

// SetUint64 stores the current Raft term or the term of the last vote. If writing the vote fails, the error makes Raft
// withhold that vote. If writing the current term fails, SetUint64 returns nil, because Raft would panic on an error.
// That is safe, because the failure has already disconnected this Raft instance from the other hosts.
func (s *Store) SetUint64(key []byte, value uint64) error {
	err := s.write(func() error { return s.disk.SetUint64(key, value) }, func() error {
		return s.InmemStore.SetUint64(key, value)
	})
	if err != nil && string(key) == "CurrentTerm" {
		return nil
	}
	return err
}

// write performs a write with the callback disk and, if that succeeds, with the callback memory. A disk write that
// fails or hangs stops this host's Raft instance.
func (s *Store) write(disk, memory func() error) error {
	if s.disk == nil {
		return memory()
	}
	if err := s.failure(); err != nil {
		return err
	}
	start := time.Now()
	hung := time.AfterFunc(s.hungAfter, func() { s.Fail(fmt.Errorf("a write has taken more than %v", s.hungAfter)) })
	err := guarded(disk)
	hung.Stop()
	if took := time.Since(start); took > SlowWrite {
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

// Fail stops the Raft instance that uses this store, and returns after OnFailure has finished. Only the first error is
// recorded.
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
