package supervise

import (
	"sync"
	"time"

	"bumpless/migrate/migratorapi"
)

// StopTimer is the daemon's own limit on how long a guest is stopped for a move. The source's migrator
// (migrator) also enforces a limit, but cannot do so while it is not scheduled, for example after SIGSTOP or under
// memory or CPU pressure. The daemon kills such a migrator and then handles it like any migrator that died. If the
// migrator had not committed the move, the daemon resumes the guest. If it had, the cluster decides through the Raft
// log where the guest runs.
//
// The migrator is killed at these times after STOP. The budget here excludes the guest's resume latency
// (migratorapi/resumelatency.go).
//
//	in STOP         budget - 9/10 margin. The migrator should have started its rollback at budget - margin.
//	                Killing the process and resuming the guest took 10 to 25 ms with 2 busy cores.
//	in ROLLBACK     budget - margin/2, because the migrator's own rollback is faster than the daemon's.
//	after COMMIT    budget, because waiting longer for RUNNING gains nothing.
//	after RUNNING, RESUMED or the result
//	                12 s later. The guest runs, but the move ends only when the migrator exits.
//
// RUNNING normally follows COMMIT within a few milliseconds. If it does not arrive within the margin, or the link
// breaks, the daemon repeats COMMIT to the destination's daemon (migrate/DESIGN.md, "COMMIT is sent twice").
type StopTimer struct {
	toRollBack, toResume, toRun time.Duration // time limits, counted from the moment the guest is stopped
	margin                      time.Duration
	// Time limit for the process to exit, counted from when the guest runs again.
	toEnd       time.Duration
	kill, retry func()

	mu         sync.Mutex
	stopped    time.Time
	latency    time.Duration // the guest's resume latency, subtracted from the limits; 0 until the guest is stopped
	timer      *time.Timer   // kills the migrator; nil until the guest is stopped
	unanswered *time.Timer   // sends COMMIT again; nil until the move is committed
	ending     *time.Timer   // kills a process that does not exit; nil until the move's outcome is known
}

// exitTimeout is how long a migrator gets to exit once the guest runs again. It covers the process's own
// timeouts for releasing QEMU and for writing its result, with some slack.
const exitTimeout = 12 * time.Second

// NewStopTimer returns the StopTimer for one move. kill must kill the migrator. retry must send the move's
// COMMIT message again, to the destination's daemon. Neither may block, and they may be called concurrently.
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

// LetRollBack lets a migrator that is rolling back live until the downtime budget plus grace has elapsed. It
// is for Xen, where only the xl tool can resume the guest, and does so whether or not the process is alive. Killing the
// process would gain nothing and lose its result.
func (t *StopTimer) LetRollBack(grace time.Duration) { t.toResume = t.toRun + grace }

// Observe updates the timers for an event from the migrator. Events must be passed in sequence.
func (t *StopTimer) Observe(e migratorapi.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case e.Phase == migratorapi.Stopped && t.timer == nil:
		t.stopped, t.latency = time.Now(), time.Duration(e.ResumeLatencyMs)*time.Millisecond
		t.timer = time.AfterFunc(t.toRollBack-t.latency, t.kill)
	case e.Phase == migratorapi.Rollback:
		t.extend(t.toResume - t.latency)
	case e.Phase == migratorapi.Committed && t.unanswered == nil:
		t.extend(t.toRun - t.latency)
		t.unanswered = time.AfterFunc(t.margin, t.retry)
	case e.Phase == migratorapi.Unanswered && t.unanswered != nil && t.unanswered.Stop():
		go t.retry()
	case e.Phase == migratorapi.Running || e.Phase == migratorapi.Resumed || e.Phase == "" && e.Result != nil:
		stopTimers(t.timer, t.unanswered, t.ending)
		t.ending = time.AfterFunc(t.toEnd, t.kill)
	}
}

// extend postpones killing the migrator until the guest has been stopped for the given duration. It does
// nothing if the timer has already fired.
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

// Ended stops all timers. Call it when the migrator process has exited, with or without a result.
func (t *StopTimer) Ended() {
	t.mu.Lock()
	defer t.mu.Unlock()
	stopTimers(t.timer, t.unanswered, t.ending)
}
