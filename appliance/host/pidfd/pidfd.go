// Package pidfd signals and awaits processes that are not children of this process (pidfd_open(2)).
package pidfd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Process refers to one process, even after its PID has been reused.
type Process struct{ fd int }

// Open returns the process with the given PID, or nil and no error if there is none. Check the identity of the process
// after Open, so that the check and a later signal reach the same process.
func Open(pid int) (*Process, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &Process{fd}, nil
}

// Close releases p. It does not affect the process.
func (p *Process) Close() error { return unix.Close(p.fd) }

// End sends a signal to the process, and waits for it to exit. It returns an error if ctx ends first.
func (p *Process) End(ctx context.Context, signal unix.Signal) error {
	if err := unix.PidfdSendSignal(p.fd, signal, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return err
	}
	for ctx.Err() == nil {
		if p.Exits(50 * time.Millisecond) {
			return nil
		}
	}
	return fmt.Errorf("the process did not exit: %w", ctx.Err())
}

// Exits reports whether the process has exited, or exits within timeout. A signal to the caller can end the wait early.
func (p *Process) Exits(timeout time.Duration) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(p.fd), Events: unix.POLLIN}}, int(timeout.Milliseconds()))
	return err == nil && n > 0
}
