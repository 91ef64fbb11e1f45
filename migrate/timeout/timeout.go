// Package timeout bounds the steps of a move in time, and says which limit a step has
// reached: Go's "context deadline exceeded" does not.
package timeout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// limit is a time that a step had, and that is over.
type limit struct{ what string }

func (l limit) Error() string { return l.what + " is over" }

// Is makes a limit count as what it stands for.
func (limit) Is(target error) bool { return target == context.DeadlineExceeded }

// After is a context that ends after d at the latest; what names the limit.
func After(ctx context.Context, d time.Duration, what string, args ...any) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d, limit{fmt.Sprintf(what, args...)})
}

// At is After for a point in time.
func At(ctx context.Context, end time.Time, what string) (context.Context, context.CancelFunc) {
	return context.WithDeadlineCause(ctx, end, limit{what})
}

// Error says why ctx ended during a step: which limit was reached, or who cancelled it.
// step is what went on, as in "the disks were being mirrored".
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

// Poll calls f until it says that it is done, with a pause in between.
func Poll(ctx context.Context, pause time.Duration, step string, f func() (done bool, err error)) error {
	for {
		done, err := f()
		if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
			<-ctx.Done() // a command that ran into the deadline is that deadline's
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
