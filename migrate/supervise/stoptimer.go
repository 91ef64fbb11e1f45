package supervise

import (
	"sync"
	"time"

	"bumpless/migrate/gatewayapi"
)

// StopTimer is the daemon's own limit on how long a guest is stopped for a move. The source's gateway also enforces a
// limit, but cannot do so while it is not scheduled, for example after SIGSTOP or under memory or CPU pressure. The
// daemon kills such a gateway and then handles it like any gateway that died. Without the commit marker, the daemon
// resumes the guest. With the marker, the cluster decides through the Raft log.
//
// The gateway is killed at these times after STOP. The budget here excludes the guest's resume latency
// (gatewayapi/resumelatency.go).
//
//	in STOP         budget - 9/10 margin. The gateway should have started its rollback at budget - margin.
//	                Killing the process and resuming the guest took 10 to 25 ms with 2 busy cores.
//	in ROLLBACK     budget - margin/2, because the gateway's own rollback is faster than the daemon's.
//	after COMMIT    budget, because waiting longer for RUNNING gains nothing.
//	after RUNNING, RESUMED or the result
//	                12 s later. The guest runs, but the move ends only when the gateway exits, and
//	                removing the disk mirrors takes longer than half a margin.
//
// RUNNING normally follows COMMIT within a few milliseconds. If it does not arrive within the margin, or the link
// breaks, the daemon repeats COMMIT to the destination's daemon (migrate/DESIGN.md, "COMMIT is sent twice").
type StopTimer struct {
	toRollBack, toResume, toRun time.Duration // since STOP was reported
	margin                      time.Duration
	toEnd                       time.Duration // since the guest started running on either host
	kill, retry                 func()

	mu         sync.Mutex
	stopped    time.Time
	latency    time.Duration // resume latency, subtracted from the limits; 0 before STOP
	timer      *time.Timer   // nil before STOP
	unanswered *time.Timer   // nil before COMMIT
	ending     *time.Timer   // nil before RUNNING, RESUMED or the result
}

// exitTimeout is how long a gateway gets to exit once its guest runs. It covers the gateway's timeouts for releasing
// QEMU or removing the mirrors and for writing its result, with some slack.
const exitTimeout = 12 * time.Second

// NewStopTimer returns the StopTimer for one move. kill kills the gateway process, and retry repeats COMMIT. Neither
// may block, and they may be called concurrently.
func NewStopTimer(budgetMs, marginMs int, kill, retry func()) *StopTimer {
	budget, margin := time.Duration(budgetMs)*time.Millisecond, time.Duration(marginMs)*time.Millisecond
	return &StopTimer{
		toRollBack: budget - margin*9/10,
		toResume:   budget - margin/2,
		toRun:      budget,
		margin:     margin,
		toEnd:      exitTimeout,
		kill:       kill,
		retry:      retry,
	}
}

// LetRollBack extends the limit in ROLLBACK to the budget plus more. Under Xen, only xl can resume the guest, and it
// does so even without its gateway. Killing the gateway would gain nothing and lose its result.
func (t *StopTimer) LetRollBack(more time.Duration) { t.toResume = t.toRun + more }

// Observe updates the timers for an event from the gateway. Events must be passed in sequence.
func (t *StopTimer) Observe(e gatewayapi.Event) {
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

// extend moves the kill deadline to the given time after STOP, unless the timer has already fired.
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

// Ended stops all timers. Call it when the gateway process has exited, with or without a result.
func (t *StopTimer) Ended() {
	t.mu.Lock()
	defer t.mu.Unlock()
	stopTimers(t.timer, t.unanswered, t.ending)
}
