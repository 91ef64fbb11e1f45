package supervise

import (
	"context"
	"sync"
	"time"

	"bumpless/migrate/migratorapi"
)

// Completion ensures on the destination host that the guest is started once the source has committed the move. Normally
// the migrator starts the guest. If that process exits first, the daemon does.
type Completion struct {
	committed chan struct{} // closed when the source is known to have committed
	running   chan struct{} // closed when the guest is known to run
	decided   chan struct{} // closed when it is final whether the guest runs on this host

	mu                    sync.Mutex
	loaded, ran           bool // the guest has been loaded; it has been started
	sourceCommitted, over bool // the source has committed; a COMMIT message that arrives now is too late
	reason                string
}

const (
	// commitTimeout applies if the destination's migrator exits after it has loaded the guest. The daemon then
	// waits this long for a COMMIT message from the source's daemon. Giving up is safe, because a source that has not
	// committed resumes the guest by itself.
	commitTimeout = 250 * time.Millisecond
	// contTimeout is how long the local migrator has to start the guest after the source has committed. The
	// daemon then kills the process. The wait is needed because the COMMIT message may have only just arrived.
	contTimeout = 10 * time.Millisecond
)

// NewCompletion returns the Completion for one move.
func NewCompletion() *Completion {
	return &Completion{committed: make(chan struct{}), running: make(chan struct{}), decided: make(chan struct{})}
}

// Observe records an event from the destination's migrator. Events must be passed in sequence.
func (t *Completion) Observe(e migratorapi.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loaded = t.loaded || e.Phase == migratorapi.AtReady
	switch e.Phase {
	case migratorapi.Committed: // the source's COMMIT message has reached this host's migrator
		t.commits()
	case migratorapi.Running:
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

// Loaded reports whether the migrator has loaded the guest into the hypervisor.
func (t *Completion) Loaded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.loaded
}

// Commit records that the source has committed the move, as reported by the source's daemon or the Raft log. It returns
// false if this host has already given up the move and does not run the guest.
func (t *Completion) Commit() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over {
		return t.ran
	}
	t.commits()
	return true
}

// Settle waits until it is final whether the guest runs on this host. Call it after Commit. If the migrator
// does not start the guest promptly, Settle calls kill to end that process, and End then starts the guest. kill must
// not block. If runs is false, reason explains why.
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

// End decides whether the guest runs on this host, after the migrator has exited. moved is true if that
// process reported success. If it did not but the source has committed, End calls run to start the guest
// (qemu.RunLoaded).
//
// Call End before any other component learns of the exit. Those components kill an instance of the guest that is not
// running yet, and the source then resumes its own instance.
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

// due waits briefly for the source's COMMIT message and reports whether it has arrived. If it has not, a later COMMIT
// is rejected.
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
