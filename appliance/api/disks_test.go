package api

import "testing"

func TestReplicaState(t *testing.T) {
	for want, r := range map[string]Replica{
		"in sync":      {InSync: true},
		"differs":      {InSync: true, Flaw: "blocks differ", Differs: true},
		"lacks a disk": {InSync: true, Flaw: "a disk was added"},
		"stale":        {SinceMs: 1},
		"incomplete":   {},
		"comparing 25 %": {
			SinceMs:  1,
			Progress: ReplicaProgress{Activity: ReplicaComparing, DoneBytes: 1, TotalBytes: 4},
		},
		"in sync, scrubbing 0 %": {InSync: true, Progress: ReplicaProgress{Activity: ReplicaScrubbing}},
	} {
		if got := r.State(); got != want {
			t.Errorf("%+v: State() = %q; want %q", r, got, want)
		}
	}
}
