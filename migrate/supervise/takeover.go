package supervise

import (
	"context"
	"sync"
	"time"

	"bumpless/migrate/gatewayapi"
)

// Takeover is the daemon's part in the end of a move at its destination: it decides whether
// the gateway lets the guest run or, when the gateway's process is gone, the daemon does.
type Takeover struct {
	committed chan struct{} // closed when the source is known to have committed
	running   chan struct{} // closed when the guest is known to run
	decided   chan struct{} // closed when nothing will continue the copy any more

	mu           sync.Mutex
	loaded, ran  bool // the gateway has said so
	saidSo, over bool // the source has committed; a COMMIT comes too late from now on
	why          string
}

const (
	// commitWait is for a COMMIT from the source's daemon after the gateway has ended with the
	// guest loaded. A source that has not committed runs its guest again by itself.
	commitWait = 250 * time.Millisecond
	// contWait is for a gateway that does not hang: COMMIT may have just come.
	contWait = 10 * time.Millisecond
)

// NewTakeover of one move.
func NewTakeover() *Takeover {
	return &Takeover{committed: make(chan struct{}), running: make(chan struct{}), decided: make(chan struct{})}
}

// Saw takes in the gateway's events, in order.
func (t *Takeover) Saw(e gatewayapi.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loaded = t.loaded || e.Phase == gatewayapi.AtReady
	switch e.Phase {
	case gatewayapi.Committed: // the gateway has COMMIT from the source's own
		t.commits()
	case gatewayapi.Running:
		t.runs()
	}
}

// commits is called with mu held.
func (t *Takeover) commits() {
	if !t.saidSo {
		t.saidSo = true
		close(t.committed)
	}
}

// runs is called with mu held.
func (t *Takeover) runs() {
	if !t.ran {
		t.ran = true
		close(t.running)
	}
}

// Loaded tells whether the gateway has loaded the guest.
func (t *Takeover) Loaded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.loaded
}

// Commit notes that the source has committed, as its daemon or the log says. false: it comes
// too late, and the guest does not run here.
func (t *Takeover) Commit() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.over {
		return t.ran
	}
	t.commits()
	return true
}

// Settle returns when it is decided, after Commit, whether the guest runs: its gateway
// continues it, or is killed so that End does. kill does not wait. why the guest does not run.
func (t *Takeover) Settle(ctx context.Context, kill func()) (runs bool, why string) {
	timer := time.NewTimer(contWait)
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
		return false, "the destination's gateway does not end"
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ran, t.why
}

// End decides after the gateway's process has ended; moved is the result that it gave. run
// continues the copy in its place (qemu.RunLoaded). Call End before anybody else learns of the
// gateway's end: a copy that does not run then is killed, and the source runs its own.
func (t *Takeover) End(ctx context.Context, moved bool, run func() error) (runs bool, why string) {
	why = "COMMIT did not come"
	if !moved && !t.isRunning() && t.due(ctx) {
		if err := run(); err != nil {
			why = "continue the guest in its gateway's place: " + err.Error()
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
		t.why = why
	}
	close(t.decided)
	return t.ran, t.why
}

func (t *Takeover) isRunning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ran
}

// due waits for COMMIT; from its end on it is too late.
func (t *Takeover) due(ctx context.Context) bool {
	wait := commitWait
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
	t.over = !t.saidSo
	return t.saidSo && ctx.Err() == nil
}
