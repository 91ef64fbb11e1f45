package raftlog

import (
	"fmt"
	"io"
	"sync"
	"time"

	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// fsm implements raft.FSM. It passes committed entries to replicated.Apply.
type fsm struct {
	hub *hub

	mu      sync.Mutex
	state   replicated.State
	applied uint64        // raft index of the newest command or configuration
	changed chan struct{} // closed and replaced whenever applied increases
	stopped error         // non-nil if the cluster uses features that this release does not support
	// reconfigured is when the last membership change or snapshot was applied.
	reconfigured time.Time
}

func newFSM(h *hub) *fsm {
	return &fsm{hub: h, state: replicated.NewState(), changed: make(chan struct{}), reconfigured: time.Now()}
}

func (f *fsm) current() replicated.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

// progress returns the last applied Raft index and a channel that is closed when the index advances.
func (f *fsm) progress() (uint64, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.applied, f.changed
}

// levelError returns an error if the state machine has stopped because this release is too old for the site.
func (f *fsm) levelError() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped
}

// Apply applies one committed Raft entry. An entry that cannot be decoded is applied as an empty command, which every
// host rejects in the same way. If the cluster uses newer features than this release supports, Apply applies nothing,
// because this host's state would diverge from the other hosts' state.
func (f *fsm) Apply(entry *raft.Log) any {
	c, err := replicated.DecodeCommand(entry.Data)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped != nil {
		return replicated.Result{
			Version: replicated.CommandVersion,
			Code:    replicated.UpdateRequired,
			Text:    f.stopped.Error(),
			Index:   f.state.Index,
		}
	}
	next, result := replicated.ApplyEntry(f.state, c, entry.Term)
	if err != nil {
		result.Text = err.Error()
	}
	f.set(next, entry.Index)
	return result
}

func (f *fsm) set(s replicated.State, index uint64) {
	f.state, f.applied, f.stopped = s, index, s.Understood()
	close(f.changed)
	f.changed = make(chan struct{})
	f.hub.state(s) // publish under the lock, so that subscribers see states in sequence
}

// StoreConfiguration implements raft.ConfigurationStore. It records the index of a membership change, because
// waitApplied waits for those entries too.
func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied, f.reconfigured = index, time.Now()
	close(f.changed)
	f.changed = make(chan struct{})
}

// Snapshot returns the current state, which is immutable and need not be copied. It fails if the state machine has
// stopped because the cluster uses features that this release does not support.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.levelError(); err != nil {
		return nil, err
	}
	return snapshot{f.current()}, nil
}

// Restore replaces the state with the snapshot that it reads from r.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, replicated.MaxStateBytes+1))
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	s, err := replicated.DecodeState(b)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reconfigured = time.Now()
	if f.stopped = s.Understood(); f.stopped == nil {
		f.set(s, f.applied)
	}
	return nil
}

type snapshot struct{ state replicated.State }

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	b, err := s.state.Encode()
	if err == nil {
		_, err = sink.Write(b)
	}
	if err != nil {
		sink.Cancel() // ignore its error; err is the cause
		return fmt.Errorf("write snapshot: %w", err)
	}
	return sink.Close()
}

func (snapshot) Release() {}
