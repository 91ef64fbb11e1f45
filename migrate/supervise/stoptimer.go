package supervise

import (
	"sync"
	"time"

	"bumpless/migrate/gatewayapi"
)

// StopTimer is the daemon's own limit on the time that a guest is stopped for its move. The
// source's gateway has one, too, but a gateway process that the kernel does not run (it was
// sent SIGSTOP, it waits for memory, its CPU is taken) cannot keep it. The daemon kills such
// a gateway, and then does what it does whenever a gateway dies: without the marker it
// continues the guest, with the marker the log decides.
//
// Times since STOP; the budget here is less the time that the guest needs until it sends
// its first frame at the destination (gateway/resumelatency.go):
//
//	in STOP         budget - 9/10 margin: the gateway should have begun to roll back at
//	                budget - margin. The death of a process and what follows took 10 to
//	                25 ms on a machine with 2 busy cores
//	in ROLLBACK     budget - margin/2: the gateway's own roll-back is the faster one
//	after COMMIT    budget: there is nothing to gain from waiting longer for RUNNING
//	after RUNNING or RESUMED, and after the result
//	                12 s later: the guest runs, but the move is over only when the gateway has
//	                ended; to remove its disks' mirrors takes longer than half a margin
//
// RUNNING follows COMMIT within a few milliseconds. If it does not within the margin, or if
// the link breaks, the destination's gateway hangs or the link does: the daemon then repeats
// COMMIT to the destination's daemon (migrate/DESIGN.md, "COMMIT is sent twice").
type StopTimer struct {
	toRollBack, toResume, toRun time.Duration // since STOP was reported
	margin                      time.Duration
	toEnd                       time.Duration // since the guest runs, here or there
	kill, retry                 func()

	mu         sync.Mutex
	stopped    time.Time
	latency    time.Duration // not of the budget as it counts here; 0 before STOP
	timer      *time.Timer   // nil before STOP
	unanswered *time.Timer   // nil before COMMIT
	ending     *time.Timer   // nil before RUNNING, RESUMED or the result
}

// endWait is for a gateway to end when its guest runs: releaseWait or sweepWait, and
// lastLineWait, and some more.
const endWait = 12 * time.Second

// NewStopTimer for one move; kill ends the gateway's process, retry repeats COMMIT. Neither
// waits; both may be called at the same moment.
func NewStopTimer(budgetMs, marginMs int, kill, retry func()) *StopTimer {
	budget, margin := time.Duration(budgetMs)*time.Millisecond, time.Duration(marginMs)*time.Millisecond
	return &StopTimer{toRollBack: budget - margin*9/10, toResume: budget - margin/2, toRun: budget, margin: margin, toEnd: endWait, kill: kill, retry: retry}
}

// LetRollBack gives the gateway more time in ROLLBACK, beyond the budget. Under Xen only xl resumes the
// guest, which goes on without its gateway: to kill that gains nothing, and loses its result.
func (t *StopTimer) LetRollBack(more time.Duration) { t.toResume = t.toRun + more }

// Saw takes in the gateway's events, in order.
func (t *StopTimer) Saw(e gatewayapi.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case e.Phase == gatewayapi.Stopped && t.timer == nil:
		t.stopped, t.latency = time.Now(), time.Duration(e.ResumeLatencyMs)*time.Millisecond
		t.timer = time.AfterFunc(t.toRollBack-t.latency, t.kill)
	case e.Phase == gatewayapi.Rollback:
		t.extend(t.toResume - t.latency)
	case e.Phase == gatewayapi.Committed && t.unanswered == nil:
		t.extend(t.toRun - t.latency)
		t.unanswered = time.AfterFunc(t.margin, t.retry)
	case e.Phase == gatewayapi.Unanswered && t.unanswered != nil && t.unanswered.Stop():
		go t.retry()
	case e.Phase == gatewayapi.Running || e.Phase == gatewayapi.Resumed || e.Phase == "" && e.Result != nil:
		stopTimers(t.timer, t.unanswered, t.ending)
		t.ending = time.AfterFunc(t.toEnd, t.kill)
	}
}

// extend the time since STOP, unless it is over already.
func (t *StopTimer) extend(to time.Duration) {
	if t.timer != nil && t.timer.Stop() {
		t.timer = time.AfterFunc(time.Until(t.stopped.Add(to)), t.kill)
	}
}

func stopTimers(timers ...*time.Timer) {
	for _, timer := range timers {
		if timer != nil {
			timer.Stop()
		}
	}
}

// Ended is told when the gateway's process has ended, with a word or without.
func (t *StopTimer) Ended() {
	t.mu.Lock()
	defer t.mu.Unlock()
	stopTimers(t.timer, t.unanswered, t.ending)
}
