package store

import (
	"encoding/json"
	"errors"
	"fmt"

	"bumpless/ha/replicated"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// Lineage returns the log that the entries belong to, or the zero value if this member has not joined a log. It is
// stored beside the entries because they are ambiguous: a recovered log begins with the entries of its predecessor.
func (s *Store) Lineage() replicated.Lineage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lineage
}

// SetLineage durably changes what Lineage returns.
func (s *Store) SetLineage(l replicated.Lineage) error {
	b, err := json.Marshal(l)
	if err == nil {
		err = s.Set(keyLineage, b)
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lineage = l
	return nil
}

func (s *Store) loadLineage() error {
	b, err := s.disk.Get(keyLineage)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil
	}
	if err = errors.Join(err, json.Unmarshal(b, &s.lineage), s.lineage.Check()); err != nil {
		return fmt.Errorf("%w: the ID of the log cannot be read: %w", ErrDamaged, err)
	}
	return nil
}
