package loop

import (
	"context"
	"slices"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// recheckInterval is the longest time for which Await overlooks a change that nothing announces.
const recheckInterval = time.Second

// Await waits until done reports true for the cluster state. It returns false if ctx ends first. It calls done at once,
// and then after each change that ends a Wait, so done may also read the leader and this host's instances.
func (l *Loop) Await(ctx context.Context, done func(replicated.State) bool) bool {
	for wait := l.NewWait(); !done(l.State()); {
		if !wait(ctx, recheckInterval) {
			return false
		}
	}
	return true
}

// AwaitWithin is like Await, but also returns false after timeout.
func (l *Loop) AwaitWithin(ctx context.Context, timeout time.Duration, done func(replicated.State) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return l.Await(ctx, done)
}

// AwaitFunc is the type of Loop.Await.
type AwaitFunc func(ctx context.Context, done func(replicated.State) bool) bool

// Wait paces a loop that has periodic work. It sleeps until the cluster state, the leader, this host's instances or its
// right to run guests have changed since the previous call, or until clock.NextTick(interval). It returns false if ctx
// ends first. Only one goroutine may use a Wait.
type Wait func(ctx context.Context, interval time.Duration) bool

// NewWait returns a Wait for one loop.
func (l *Loop) NewWait() Wait {
	changed := l.Changed()
	return func(ctx context.Context, interval time.Duration) bool {
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(time.Until(clock.NextTick(interval))):
		}
		changed = l.Changed() // before the caller reads anything, so that it misses no change
		return ctx.Err() == nil
	}
}

// Changed returns a channel that is closed at the next change that ends a Wait. Call it before reading the state.
func (l *Loop) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// announce wakes every Wait if the summary differs from the last announced summary. l.mu must be held.
func (l *Loop) announce(v agent.Summary) {
	if last := l.announced; v.Index == last.Index && v.Leased == last.Leased && v.CaughtUp == last.CaughtUp &&
		v.Leader == last.Leader && slices.Equal(v.Instances, last.Instances) {
		return
	}
	l.announced = v
	l.wake()
}

// Wake ends every Wait. The daemon calls it when the Raft leader changes, which the agent of a follower does not see.
func (l *Loop) Wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wake()
}

func (l *Loop) wake() {
	close(l.changed)
	l.changed = make(chan struct{})
}
