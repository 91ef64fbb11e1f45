package supervise

import (
	"context"
	"sync"
	"time"

	"bumpless/migrate/gatewayapi"
)

// Completion is the destination daemon's part in finishing a move. It ensures that after COMMIT either the gateway
// starts the guest or, once the gateway has exited, the daemon does.
type Completion struct {
	committed chan struct{} // closed when the source is known to have committed
	running   chan struct{} // closed when the guest is known to run
	decided   chan struct{} // closed when it is final whether this instance runs

	mu                    sync.Mutex
	loaded, ran           bool // the guest has been loaded; it has been started
	sourceCommitted, over bool // the source has committed; any further COMMIT is too late
	reason                string
}

const (
	// commitTimeout is how long to wait for a COMMIT from the source's daemon after the gateway has exited with the
	// guest loaded. A source that has not committed resumes its guest by itself.
	commitTimeout = 250 * time.Millisecond
	// contTimeout is how long a healthy gateway gets to start the guest, because it may have just received COMMIT.
	contTimeout = 10 * time.Millisecond
)

// NewCompletion returns the Completion for one move.
func NewCompletion() *Completion {
	return &Completion{committed: make(chan struct{}), running: make(chan struct{}), decided: make(chan struct{})}
}

// Observe records an event from the destination's gateway. Events must be passed in sequence.
func (t *Completion) Observe(e gatewayapi.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loaded = t.loaded || e.Phase == gatewayapi.AtReady
	switch e.Phase {
	case gatewayapi.Committed: // the gateway received COMMIT from the source's gateway
		t.commits()
	case gatewayapi.Running:
		t.runs()
	}
}

// commits records that the source has committed. The caller must hold mu.
func (t *Completion) commits() {
	if !t.sourceCommitted {
		t.sourceCommitted = true
		close(t.committed)
	}
}

// runs records that the guest is running. The caller must hold mu.
func (t *Completion) runs() {
	if !t.ran {
		t.ran = true
		close(t.running)
	}
}

// Loaded reports whether the gateway has loaded the guest.
func (t *Completion) Loaded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.loaded
}

// Commit records that the source has committed, as reported by its daemon or the Raft log. It returns false if the
// COMMIT is too late and the guest does not run here.
func (t *Completion) Commit() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over {
		return t.ran
	}
	t.commits()
	return true
}

// Settle waits, after Commit, until it is final whether the guest runs here. If the gateway does not start the guest
// promptly, Settle calls kill, which must not block, so that End starts it. If runs is false, reason explains why.
func (t *Completion) Settle(ctx context.Context, kill func()) (runs bool, reason string) {
	timer := time.NewTimer(contTimeout)
	defer timer.Stop()
	select {
	case <-t.running:
		return true, ""
	case <-t.decided:
	case <-timer.C:
		kill()
	}
	select {
	case <-t.decided:
	case <-ctx.Done():
		return false, "the destination's migration process does not exit"
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ran, t.reason
}

// End makes the final decision after the gateway process has exited. moved is true if the gateway's result was Moved.
// Otherwise, if the source has committed, End calls run to start the guest (qemu.RunLoaded). Call End before any other
// component learns of the gateway's exit, because an instance that is not running by then is killed and the source
// resumes its own.
func (t *Completion) End(ctx context.Context, moved bool, run func() error) (runs bool, reason string) {
	reason = "COMMIT did not come"
	if !moved && !t.isRunning() && t.due(ctx) {
		if err := run(); err != nil {
			reason = "start the guest after its migration process exited: " + err.Error()
		} else {
			moved = true
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if moved {
		t.runs()
	}
	if t.over = true; !t.ran {
		t.reason = reason
	}
	close(t.decided)
	return t.ran, t.reason
}

func (t *Completion) isRunning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ran
}

// due waits briefly for COMMIT and reports whether it has arrived. Any COMMIT after due returns is too late.
func (t *Completion) due(ctx context.Context) bool {
	wait := commitTimeout
	if !t.Loaded() {
		wait = 0
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-t.committed:
	case <-timer.C:
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.over = !t.sourceCommitted
	return t.sourceCommitted && ctx.Err() == nil
}
