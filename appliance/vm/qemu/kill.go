package qemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
)

// Kill ends every copy of the guest with an epoch up to upTo, and returns when
// they are gone. What QEMU said last is returned for the log.
func (r *Runner) Kill(ctx context.Context, guest string, upTo uint64) (said string, err error) {
	copies, err := r.Find()
	if err != nil {
		return "", err
	}
	ended, stays := false, false
	for _, c := range copies {
		if c.Guest != guest {
			continue
		}
		if c.Epoch > upTo {
			stays = true
			continue
		}
		if err := r.end(ctx, c); err != nil {
			return said, fmt.Errorf("kill guest %s, process %d: %w", guest, c.PID, err)
		}
		ended = true
	}
	if ended && !stays {
		spec, _ := r.Spec(guest) // without cards: no guest of this site any more
		if err = releaseCards(spec); err != nil {
			err = fmt.Errorf("guest %s is gone, but not its address from its network card: %w", guest, err)
		}
	}
	said, left := r.sweep(guest, upTo)
	return said, errors.Join(err, left)
}

// end kills one process and waits. The descriptor is opened before the second
// look, so that what was looked at and what is killed are the same process.
func (r *Runner) end(ctx context.Context, c vm.Instance) error {
	fd, err := unix.PidfdOpen(c.PID, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	again, ok, err := r.copyOf(c.PID)
	if err != nil || !ok || again.Epoch != c.Epoch || again.Guest != c.Guest {
		return err
	}
	if s, _ := r.Spec(c.Guest); usesCeph(s) && unix.PidfdSendSignal(fd, unix.SIGTERM, nil, 0) == nil {
		soon, cancel := context.WithTimeout(ctx, closeWait)
		closed := gone(soon, fd)
		cancel()
		if closed {
			return nil
		}
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return err
	}
	if !gone(ctx, fd) {
		return fmt.Errorf("it does not die: %w", ctx.Err())
	}
	return nil
}

// closeWait is how long a QEMU may take to close its images of Ceph. Ceph keeps the lock of a
// QEMU that was killed for 30 s, in which a guest that has moved could not write to its disk.
const closeWait = 500 * time.Millisecond

// gone waits for the end of a process.
func gone(ctx context.Context, pidfd int) bool {
	poll := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}
	for ctx.Err() == nil {
		if n, err := unix.Poll(poll, int((50 * time.Millisecond).Milliseconds())); err == nil && n > 0 {
			return true
		}
	}
	return false
}

// sweep removes the directories of dead copies.
func (r *Runner) sweep(guest string, upTo uint64) (last string, err error) {
	entries, err := os.ReadDir(r.Root())
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("remove what is left of guest %s: %w", guest, err)
	}
	for _, e := range entries {
		name, epoch, ok := vm.ParseDir(e.Name())
		if !ok || name != guest || epoch > upTo {
			continue
		}
		dir := r.Dir(name, epoch)
		last = said(dir)
		r.Groups.Remove(e.Name())
		if err := os.RemoveAll(dir); err != nil {
			return last, fmt.Errorf("remove what is left of guest %s: %w", guest, err)
		}
	}
	return last, nil
}

// ShutDown asks the guest's operating system to shut down, as the power button does.
func (r *Runner) ShutDown(ctx context.Context, guest string, epoch uint64) error {
	if err := r.command(ctx, guest, epoch, "system_powerdown"); err != nil {
		return fmt.Errorf("shut down guest %s: %w", guest, err)
	}
	return nil
}
