package supervise

import (
	"sync"
	"time"
)

// joinTimeout is how long the daemon waits for the answer to a repeated COMMIT before it reports to the cluster that
// the source's gateway has exited.
const joinTimeout = 100 * time.Millisecond

// CommitRetry repeats a move's COMMIT once, from the source's daemon to the destination's daemon. It starts when
// RUNNING is overdue (see StopTimer) or when a gateway exits after it has committed, whichever happens first.
type CommitRetry struct {
	once sync.Once
	send func() bool
	late <-chan time.Time
	done chan struct{}
	runs bool // valid once done is closed
}

// NewCommitRetry returns the CommitRetry for one move. send sends COMMIT to the destination's daemon and reports
// whether the guest runs there. It must apply its own timeout.
func NewCommitRetry(send func() bool) *CommitRetry {
	return &CommitRetry{send: send, done: make(chan struct{})}
}

func (r *CommitRetry) begin() {
	r.once.Do(func() {
		r.late = time.After(joinTimeout)
		go func() {
			defer close(r.done)
			r.runs = r.send()
		}()
	})
}

// Answered repeats COMMIT if that has not happened yet, waits for the answer, and reports whether the guest is known to
// run at the destination.
func (r *CommitRetry) Answered() bool {
	r.begin()
	<-r.done
	return r.runs
}

// Soon is like Answered, but returns false if the answer takes longer than joinTimeout. It is for callers that must not
// block for long.
func (r *CommitRetry) Soon() bool {
	r.begin()
	select {
	case <-r.done:
		return r.runs
	case <-r.late:
		return false
	}
}
