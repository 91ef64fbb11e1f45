package raftlog

import (
	"fmt"
	"io"
	"sync"

	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

// fsm hands committed entries to replicated.Apply.
type fsm struct {
	hub *hub

	mu      sync.Mutex
	state   replicated.State
	applied uint64        // raft index of the newest command or configuration
	changed chan struct{} // closed and replaced when applied rises
	stopped error         // the site's feature level is above this release's
}

func newFSM(h *hub) *fsm {
	return &fsm{hub: h, state: replicated.NewState(), changed: make(chan struct{})}
}

func (f *fsm) current() replicated.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

// progress returns the raft index applied and a channel closed at the next one.
func (f *fsm) progress() (uint64, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.applied, f.changed
}

// understands says why this release applies nothing any more, nil when it does.
func (f *fsm) understands() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped
}

// Apply carries out one committed entry. An entry that cannot be decoded is
// applied as an empty command, which Apply refuses: every host does the same.
// Once the site's feature level is above this release's, nothing is applied: the
// state would differ from the other hosts'.
func (f *fsm) Apply(entry *raft.Log) any {
	c, err := replicated.DecodeCommand(entry.Data)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped != nil {
		return replicated.Result{Version: replicated.CommandVersion, Code: replicated.UpdateRequired, Text: f.stopped.Error(), Index: f.state.Index}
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
	f.hub.state(s) // under the lock: subscribers must see states in log order
}

// StoreConfiguration implements raft.ConfigurationStore: a change of the members is an
// entry as well, which appliedUpTo waits for.
func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied = index
	close(f.changed)
	f.changed = make(chan struct{})
}

// Snapshot returns the present state, which is a value and needs no copy.
// There is none of a state that stands still.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.understands(); err != nil {
		return nil, err
	}
	return snapshot{f.current()}, nil
}

// Restore replaces the state by a snapshot's.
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
		sink.Cancel() // the error of interest is err
		return fmt.Errorf("write snapshot: %w", err)
	}
	return sink.Close()
}

func (snapshot) Release() {}
