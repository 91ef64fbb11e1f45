package moves

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"bumpless/appliance/api"
)

// Recordings are the recordings of this host's guests. A guest is recorded through
// the same monitor as it is moved, and QEMU has one migration at a time: a move
// ends a recording before it begins, and none begins during a move.
type Recordings struct {
	mu     sync.Mutex
	live   map[string]*Recording // by guest
	moving map[string]bool       // guests that a gateway of this host moves away
}

// Recording of one guest.
type Recording struct {
	Cancel context.CancelCauseFunc
	done   chan struct{} // its gateway is gone
}

var (
	errMoveBegins = errors.New("a move of the guest begins")
	// ErrDaemonEnds ends a recording with the daemon.
	ErrDaemonEnds = errors.New("the daemon ends")
)

// Begin takes the guest for a recording, until Gone.
func (t *Recordings) Begin(ctx context.Context, guest string) (context.Context, *Recording, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.moving[guest]:
		return nil, nil, &api.Refusal{Code: "moving", Text: fmt.Sprintf("guest %s is being moved: trace it afterwards", guest)}
	case t.live[guest] != nil:
		return nil, nil, &api.Refusal{Code: "busy", Text: fmt.Sprintf("guest %s is being traced already", guest)}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	r := &Recording{Cancel: cancel, done: make(chan struct{})}
	if t.live == nil {
		t.live = map[string]*Recording{}
	}
	t.live[guest] = r
	return ctx, r, nil
}

// Gone: the recording has let go of the guest's monitor.
func (t *Recordings) Gone(guest string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.live[guest]; r != nil {
		delete(t.live, guest)
		close(r.done)
	}
}

// yield takes the guest for a move, and returns when no recording has its
// monitor.
func (t *Recordings) yield(guest string) {
	t.mu.Lock()
	if t.moving == nil {
		t.moving = map[string]bool{}
	}
	t.moving[guest] = true
	r := t.live[guest]
	t.mu.Unlock()
	if r != nil {
		r.Cancel(errMoveBegins)
		<-r.done
	}
}

// moved: the move's gateway has ended.
func (t *Recordings) moved(guest string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.moving, guest)
}
