package moves

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/pidfd"
)

// moveDir is the run directory of one move on this host:
//
//	source.pid, destination.pid   the process ID of the migrator
//	source.log, destination.log   the migrator's standard error
//	committed                     exists once the source has given up the right to run the guest (migrate/move)
type moveDir string

func (h *Host) moveDir(id string) moveDir {
	return moveDir(filepath.Join(h.Config.Current().RunDir, "moves", id))
}

// moveDirMaxAge is the age at which a move's run directory is removed, unless the cluster state still lists the move
// or its migrator still runs.
const moveDirMaxAge = time.Hour

// removeOldMoves deletes the run directories of old moves, because they occupy the host's memory (tmpfs).
func (h *Host) removeOldMoves(now time.Time) {
	dirs, _ := os.ReadDir(string(h.moveDir(""))) // retried after the next move
	for _, d := range dirs {
		_, listed := h.Loop.State().FindMove(d.Name())
		info, err := d.Info()
		if listed || h.migrators.get(d.Name()) != nil || err != nil || now.Sub(info.ModTime()) < moveDirMaxAge {
			continue
		}
		if err := os.RemoveAll(string(h.moveDir(d.Name()))); err != nil {
			h.Log.Warn("cannot remove the run directory of an old move", "move", d.Name(), "error", err)
		}
	}
}

func (d moveDir) create() error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return fmt.Errorf("create the run directory of a move: %w", err)
	}
	return nil
}

// committed reports whether the source has sent, or was about to send, the COMMIT message that lets the destination run
// the guest. If the marker file for that cannot be read, it reports true, because not resuming the guest on the source
// is the safe choice.
func (d moveDir) committed(marker string) bool {
	_, err := os.Lstat(filepath.Join(string(d), marker))
	return !errors.Is(err, fs.ErrNotExist)
}

// EndDestinations kills the migrator of every move to this host, and waits until they have exited.
func EndDestinations(ctx context.Context, runDir string) error {
	dirs, err := os.ReadDir(filepath.Join(runDir, "moves"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, d := range dirs {
		err = errors.Join(err, moveDir(filepath.Join(runDir, "moves", d.Name())).endStray(ctx, "destination"))
	}
	return err
}

// endStray kills a migrator left by an earlier daemon, and waits until it has exited.
func (d moveDir) endStray(ctx context.Context, role string) error {
	text, err := os.ReadFile(filepath.Join(string(d), role+".pid"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 1 {
		return fmt.Errorf("%s/%s.pid: %q is not a process id", d, role, text)
	}
	if err := endMigrator(ctx, pid); err != nil {
		return fmt.Errorf("stop migration process %d: %w", pid, err)
	}
	return nil
}

// endMigrator kills the process and waits for it to exit, but only if it is a migrator, because the PID may
// have been reused. The pidfd is opened before the check, so the check and the kill reach the same process.
func endMigrator(ctx context.Context, pid int) error {
	p, err := pidfd.Open(pid)
	if p == nil {
		return err
	}
	defer p.Close()
	command, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ESRCH):
		return nil
	case err != nil: // it may be a migrator that could still hand the guest over
		return err
	case !strings.Contains(string(command), "\x00migrator\x00"):
		return nil
	}
	return p.End(ctx, unix.SIGKILL)
}
