package supervise

import (
	"sync"
	"time"
)

// joinTimeout is how long CommitRetry.Soon waits for the destination's daemon to confirm that it runs the guest, after
// the source's daemon has sent it the move's COMMIT message again. When the time is up, the source's daemon reports to
// the cluster, without that confirmation, that its migrator has exited.
const joinTimeout = 100 * time.Millisecond

// CommitRetry sends a move's COMMIT message a second time, directly from the source's daemon to the destination's
// daemon, in case the migrators did not deliver it. The retry starts when the destination's confirmation is
// overdue (see StopTimer) or when the source's migrator exits after committing, whichever happens first.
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

// Answered sends the COMMIT message to the destination's daemon, unless that has already been done. It waits for the
// answer and reports whether the guest is known to run at the destination.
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
