package loop

import (
	"context"
	"slices"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

// Wait sleeps until the cluster state, this host's instances or its right to run guests have changed since the previous
// call, or until clock.NextTick(interval). It returns false if ctx ends first. Only one goroutine may use a Wait.
type Wait func(ctx context.Context, interval time.Duration) bool

// NewWait returns a Wait for one loop.
func (l *Loop) NewWait() Wait {
	changed := l.nextChange()
	return func(ctx context.Context, interval time.Duration) bool {
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(time.Until(clock.NextTick(interval))):
		}
		changed = l.nextChange() // before the caller reads anything, so that it misses no change
		return ctx.Err() == nil
	}
}

func (l *Loop) nextChange() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// announce wakes every Wait if the view differs from the last announced view. l.mu must be held.
func (l *Loop) announce(v agent.View) {
	if last := l.announced; v.Index == last.Index && v.Leased == last.Leased && v.CaughtUp == last.CaughtUp &&
		slices.Equal(v.Instances, last.Instances) {
		return
	}
	close(l.changed)
	l.changed, l.announced = make(chan struct{}), v
}
