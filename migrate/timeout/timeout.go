// Package timeout puts time limits on the steps of a move. Unlike Go's "context deadline exceeded", its errors name the
// limit that was reached.
package timeout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// limit is the error for a named time limit that has expired.
type limit struct{ what string }

func (l limit) Error() string { return l.what + " is over" }

// Is makes errors.Is treat a limit as context.DeadlineExceeded.
func (limit) Is(target error) bool { return target == context.DeadlineExceeded }

// After returns a context that expires after d. The format string what and its args name the limit in error messages.
func After(ctx context.Context, d time.Duration, what string, args ...any) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, limit{fmt.Sprintf(what, args...)})
}

// Timer is like After, but also returns the timer, which the caller may stop and reset.
func Timer(
	ctx context.Context, d time.Duration, what string, args ...any,
) (context.Context, *time.Timer, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(d, func() { cancel(limit{fmt.Sprintf(what, args...)}) })
	return ctx, timer, func() {
		timer.Stop()
		cancel(nil)
	}
}

// At is like After, but takes an absolute deadline.
func At(ctx context.Context, end time.Time, what string) (context.Context, context.CancelFunc) {
	return context.WithDeadlineCause(ctx, end, limit{what})
}

// Error returns an error that explains why ctx ended, naming the expired limit or the cause of the cancellation. step
// describes what was in progress, as in "memory was being sent".
func Error(ctx context.Context, step string) error {
	cause := context.Cause(ctx)
	if reached, ok := cause.(limit); ok {
		return fmt.Errorf("the deadline passed while %s: %w", step, reached)
	}
	if errors.Is(cause, context.DeadlineExceeded) {
		return fmt.Errorf("the deadline passed while %s", step)
	}
	return fmt.Errorf("%w, while %s", cause, step)
}

// Poll calls f repeatedly, sleeping for pause between calls, until f returns true or an error, or ctx ends.
func Poll(ctx context.Context, pause time.Duration, step string, f func() (done bool, err error)) error {
	for {
		done, err := f()
		if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
			<-ctx.Done() // f ran into ctx's deadline, so report that limit
			return Error(ctx, step)
		}
		if done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return Error(ctx, step)
		case <-time.After(pause):
		}
	}
}
