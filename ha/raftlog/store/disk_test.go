package store

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// slowDisk delays each write of log entries.
type slowDisk struct {
	Disk
	takes time.Duration
}

func (d slowDisk) StoreLogs(entries []*raft.Log) error {
	time.Sleep(d.takes)
	return d.Disk.StoreLogs(entries)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// When a new Raft term cannot be written to disk, the host must be disconnected before it can send that term to another
// host, and hashicorp/raft must not panic.
func TestHungWriteStopsReplica(t *testing.T) {
	dir := t.TempDir()
	st, _, err := Open(dir, "host-a", nil)
	must(t, err)
	defer st.Close()
	st.disk = slowDisk{st.disk, 300 * time.Millisecond}
	st.hungAfter = 50 * time.Millisecond
	failed := make(chan error, 1)
	st.OnFailure = func(err error) { failed <- err }
	start := time.Now()
	if err := st.StoreLog(&raft.Log{Index: 1}); err == nil {
		t.Error("StoreLog() on a disk that hung = nil; want an error")
	}
	select {
	case <-failed:
	default:
		t.Fatalf("the replica was not ended within %v", time.Since(start))
	}
	if err := st.SetUint64([]byte("CurrentTerm"), 7); err != nil {
		t.Errorf("SetUint64(CurrentTerm) after a failure = %v; want nil, since raft would panic", err)
	}
	if err := st.SetUint64([]byte("LastVoteTerm"), 7); err == nil {
		t.Error("SetUint64(LastVoteTerm) after a failure = nil; want an error: the vote is not given")
	}
}
