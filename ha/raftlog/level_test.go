package raftlog

import (
	"bytes"
	"io"
	"testing"

	"bumpless/ha/replicated"

	"github.com/hashicorp/raft"
)

func TestAboveItsFeatureLevelAHostAppliesNothing(t *testing.T) {
	f := newFSM(newHub())
	newer := replicated.NewState()
	newer.Index, newer.Level = 7, replicated.MaxLevel+1
	b, err := newer.Encode()
	must(t, err)
	must(t, f.Restore(io.NopCloser(bytes.NewReader(b))))
	command, err := register("x").Encode()
	must(t, err)
	if r := f.Apply(&raft.Log{Index: 8, Data: command}).(replicated.Result); r.OK() || f.current().Index != 0 {
		t.Errorf("Apply() = %+v at index %d; want it refused, and the state as it was", r, f.current().Index)
	}
	if _, err := f.Snapshot(); err == nil {
		t.Error("Snapshot() of a stopped state machine succeeded; want an error")
	}
}
