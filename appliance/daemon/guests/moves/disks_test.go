package moves

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
)

func TestMoveWaitsForItsDisksWhileTheyMakeProgress(t *testing.T) {
	for _, c := range []struct {
		name string
		at   func(second int64) api.ReplicaProgress
		want time.Duration // when the move ends; 0 means never
	}{
		{"a slow copy", func(s int64) api.ReplicaProgress { return api.ReplicaProgress{DoneBytes: s / 60} }, 0},
		{"an old error", func(s int64) api.ReplicaProgress {
			return api.ReplicaProgress{Activity: "a", DoneBytes: s / 9, Error: "x"}
		}, 0},
		{"an error", func(int64) api.ReplicaProgress { return api.ReplicaProgress{Error: "x"} }, errorTimeout},
		{"a stalled copy", func(int64) api.ReplicaProgress { return api.ReplicaProgress{} }, stallTimeout},
		{"a copy that keeps starting again",
			func(s int64) api.ReplicaProgress { return api.ReplicaProgress{DoneBytes: s % 3} }, stallTimeout + 2*time.Second},
	} {
		var w copyWatch
		var got time.Duration
		for s := int64(0); s < 3600 && got == 0; s++ {
			if w.check(time.Unix(s, 0), c.at(s)) != nil {
				got = time.Duration(s-1) * time.Second
			}
		}
		if got != c.want {
			t.Errorf("%s: the move ends after %v; want %v", c.name, got, c.want)
		}
	}
}

type hurriedReplicas struct {
	Replicas
	lost    error
	hurried atomic.Int32
}

func (r *hurriedReplicas) Settle(context.Context, string, string) error { return r.lost }

func (r *hurriedReplicas) Confirm(string, string) error { return r.lost }

func (r *hurriedReplicas) Hurry(string, time.Duration) func() {
	r.hurried.Add(1)
	return func() { r.hurried.Add(-1) }
}

// After a rollback the destination needs time to serve the replica again, so the usual limit must apply.
func TestWritesHaveTheShortLimitOnlyDuringTheStop(t *testing.T) {
	for name, end := range map[string]func(*handover, *hurriedReplicas, context.Context, func()){
		"the guest has stopped": func(d *handover, _ *hurriedReplicas, ctx context.Context, _ func()) {
			d.stopping.Store(true)
			_ = d.answer(ctx)
		},
		"the replica is lost": func(d *handover, r *hurriedReplicas, ctx context.Context, _ func()) {
			if r.lost = errors.New("lost"); d.answer(ctx) != r.lost {
				t.Error("answer() did not return the replica's error")
			}
		},
		"the migration process has exited": func(_ *handover, _ *hurriedReplicas, _ context.Context, exit func()) { exit() },
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, exit := context.WithCancel(t.Context())
			defer exit()
			r := &hurriedReplicas{}
			d := &handover{replicas: r, role: source}
			if err := errors.Join(d.answer(ctx), d.answer(ctx)); err != nil || r.hurried.Load() != 1 {
				t.Errorf("before the stop: answer() = %v, with %d limits; want nil and 1", err, r.hurried.Load())
			}
			end(d, r, ctx, exit)
			if synctest.Wait(); r.hurried.Load() != 0 {
				t.Errorf("%s: %d limits apply; want none", name, r.hurried.Load())
			}
		})
	}
}
