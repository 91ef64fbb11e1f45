package snapshots

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// answerTimeout is how long a request waits for its operation. It then gets the operation's progress instead.
const answerTimeout = 5 * time.Second

// operation takes, restores or removes a snapshot. Copying a disk takes longer than a request may, so an operation
// continues without its client.
type operation struct {
	name     string // of the snapshot
	progress atomic.Pointer[string]
	// released is true once the operation no longer uses the guest's instance or images.
	released atomic.Bool
	ended    chan struct{} // closed when result and err are valid
	result   api.SnapshotDone
	err      error
}

func (o *operation) report(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	o.progress.Store(&text)
}

func (o *operation) busy(guest string) error {
	return refuse(replicated.Busy, "guest %s is busy with snapshot %s: %s", guest, o.name, *o.progress.Load())
}

// begin starts an operation, unless another one uses the guest.
func (s *Service) begin(
	r api.PeerSnapshotRequest, run func(context.Context, *operation) (api.SnapshotDone, error),
) (*operation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := s.operations[r.Guest]; other != nil && !other.released.Load() {
		return nil, other.busy(r.Guest)
	}
	o := &operation{name: r.Name, ended: make(chan struct{})}
	o.report("the disks are being copied")
	s.operations[r.Guest] = o
	s.tasks.Go(func(ctx context.Context) {
		if o.result, o.err = run(ctx, o); o.err != nil {
			s.Log.Warn("a snapshot operation has failed", "guest", r.Guest, "error", o.err)
		}
		o.released.Store(true)
		close(o.ended)
	})
	return o, nil
}

// answer returns the operation's result, or its progress if it does not end within answerTimeout.
func (o *operation) answer(ctx context.Context) (api.SnapshotDone, error) {
	select {
	case <-o.ended:
		return o.result, o.err
	case <-ctx.Done():
	case <-time.After(answerTimeout):
	}
	return api.SnapshotDone{Accepted: api.Accepted{Text: *o.progress.Load()}, Pending: true}, nil
}

// lastOperation returns the guest's most recent operation on this host, or nil.
func (s *Service) lastOperation(guest string) *operation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.operations[guest]
}

func (s *Service) isHeld(guest string) bool {
	o := s.lastOperation(guest)
	return o != nil && !o.released.Load()
}
