//go:build linux

package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Destroyer finds and kills the instances on this host from outside the daemon. It needs no guest definitions.
type Destroyer interface {
	// Starting reports whether some process is currently creating a guest instance on this host. See Store.LockStart.
	Starting() (bool, error)
	// Find is like Hypervisor.Find.
	Find() ([]Instance, error)
	// Destroy kills an instance and waits until it is gone.
	Destroy(context.Context, Instance) error
}

// LockStart takes a shared file lock that shows other processes that a guest instance is being created. Several callers
// can hold it at once. It is released by unlock, or when the process exits. A forked child also holds it until the
// child calls exec.
func (s *Store) LockStart(ctx context.Context) (unlock func(), err error) {
	for {
		f, err := s.tryStartLock(unix.LOCK_SH)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || ctx.Err() != nil {
			return nil, fmt.Errorf("take the lock for starting a guest: %w", err)
		}
		time.Sleep(time.Millisecond) // the method Starting holds the lock exclusively, but only for microseconds
	}
}

// Starting reports whether some process is currently creating a guest instance, that is, holds the lock of LockStart.
func (s *Store) Starting() (bool, error) {
	f, err := s.tryStartLock(unix.LOCK_EX)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("check whether a guest is being started: %w", err)
	}
	return false, f.Close()
}

func (s *Store) tryStartLock(how int) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(s.RunDir, "start.lock"), os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
