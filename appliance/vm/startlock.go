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
	// Starting reports whether a process holds the start lock. See Store.LockStart.
	Starting() (bool, error)
	// Find is like Hypervisor.Find.
	Find() ([]Instance, error)
	// Destroy kills an instance and waits until it is gone.
	Destroy(context.Context, Instance) error
}

// LockStart takes the start lock, which announces that an instance is being created. Several starts can hold it. It
// ends with unlock or with the process. A child that has not yet executed its program keeps it.
func (s *Store) LockStart(ctx context.Context) (unlock func(), err error) {
	for {
		f, err := s.tryStartLock(unix.LOCK_SH)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || ctx.Err() != nil {
			return nil, fmt.Errorf("take the start lock: %w", err)
		}
		time.Sleep(time.Millisecond) // Starting holds the lock for microseconds
	}
}

// Starting reports whether a process holds the start lock.
func (s *Store) Starting() (bool, error) {
	f, err := s.tryStartLock(unix.LOCK_EX)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("test the start lock: %w", err)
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
