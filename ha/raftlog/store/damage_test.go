package store

import (
	"testing"

	"github.com/hashicorp/raft"
)

// Raft would panic on a missing entry, so CheckSnapshots must detect the gap first.
func TestAHoleInTheLogIsDamage(t *testing.T) {
	s := InMemory("a/00")
	must(t, s.StoreLogs([]*raft.Log{{Index: 1}, {Index: 3}}))
	if err := CheckSnapshots(t.TempDir(), raft.NewInmemSnapshotStore(), s); err == nil {
		t.Error("CheckSnapshots() of a log without entry 2 = nil; want an error")
	}
}
