package xen

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/move"
	"bumpless/migrate/timeout"

	"golang.org/x/sys/unix"
)

const (
	// EndTimeout is the timeout for xl to resume or destroy an instance at the end of a move.
	EndTimeout = 15 * time.Second
	// pipeKeeperPoll is the interval between attempts to connect to the helper process that keeps xl's pipes open.
	pipeKeeperPoll = 20 * time.Millisecond
)

// Source sends a running guest with `xl migrate`.
type Source struct {
	noDisks
	domain string   // the guest's name
	dir    string   // the move's run directory
	disks  []string // block devices that the guest writes to

	xl         *xl
	pipeKeeper net.Conn // the process that holds xl's pipes
	stream     *Stream
	yielded    bool // xl has given the guest away
}

var _ move.Source = (*Source)(nil)

// NewSource returns a Source for a Xen domain. dir is the move's run directory. disks are the block devices that the
// guest writes to.
func NewSource(domain, dir string, disks []string) *Source {
	return &Source{domain: domain, dir: dir, disks: disks}
}

// Check returns an error if the guest is not running.
func (s *Source) Check(ctx context.Context) error { return running(ctx, s.domain) }

// Memory discards the scanner and returns nil. Under Xen, page contents come only from the stream.
func (s *Source) Memory(started *memory.Scanner) (*memory.Scanner, error) {
	started.Discard()
	return nil, nil
}

// Configure returns an error if the move includes local disks.
func (s *Source) Configure(_ context.Context, withDisks bool) error {
	if withDisks {
		return migratorapi.Refuse(errNoDisks)
	}
	return nil
}

// Begin starts `xl migrate`, and returns the stream that it writes.
func (s *Source) Begin(ctx context.Context) (move.Stream, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if err := os.Remove(filepath.Join(s.dir, socketName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	lock, err := lockDomainFile(s.dir, s.domain)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	transport := "exec '" + strings.ReplaceAll(self, "'", `'\''`) + "' migrator " + PipeRole
	if s.xl, err = startXL(func(c *exec.Cmd) { c.Dir, c.ExtraFiles = s.dir, []*os.File{lock} }, "migrate", "-s", "",
		s.domain, transport); err != nil {
		return nil, err
	}
	if err := s.findPipeKeeper(ctx); err != nil {
		return nil, err
	}
	pipe, err := s.openPipe()
	if err != nil {
		return nil, err
	}
	s.stream = newStream(pipe, resizer(pipe))
	return s.stream, sendCommand(ctx, s.pipeKeeper, Begin)
}

// findPipeKeeper connects to the helper process that keeps xl's pipes open. xl starts that process in place of ssh.
func (s *Source) findPipeKeeper(ctx context.Context) error {
	return timeout.Poll(ctx, pipeKeeperPoll, "xl was starting a migration", func() (bool, error) {
		select {
		case <-s.xl.gone:
			return false, s.xl.ended("it was starting a migration")
		default:
		}
		c, err := net.Dial("unix", filepath.Join(s.dir, socketName))
		if IsOver(err) { // the helper process is not listening yet
			return false, nil
		}
		s.pipeKeeper = c
		return err == nil, err
	})
}

// openPipe opens the pipe to which xl writes the guest, through the helper process's descriptor in /proc. The helper
// keeps its own descriptor, so the pipe survives a crash of this process.
func (s *Source) openPipe() (*os.File, error) {
	raw, err := s.pipeKeeper.(*net.UnixConn).SyscallConn()
	if err != nil {
		return nil, err
	}
	var peer *unix.Ucred
	var failed error
	if err := raw.Control(func(fd uintptr) {
		peer, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil || failed != nil {
		return nil, errors.Join(err, failed)
	}
	pipe, err := os.Open(fmt.Sprintf("/proc/%d/fd/0", peer.Pid))
	if err != nil {
		return nil, fmt.Errorf("open xl's stream: %w", err)
	}
	return pipe, nil
}

// Pause does nothing, because xl suspends the guest by itself once its last pass over memory has been read from the
// stream.
func (s *Source) Pause(context.Context) error { return nil }

// Yield makes xl give up the suspended guest. xl then waits, even if this process dies, until it learns whether the
// guest runs at the destination or must be resumed. Yield returns when the guest's pending writes have reached its
// disks.
func (s *Source) Yield(ctx context.Context) error {
	s.yielded = true
	if err := sendCommand(ctx, s.pipeKeeper, Ready); err != nil {
		return err
	}
	return AwaitWrites(ctx, s.disks)
}

// Release makes xl destroy the source's instance. Errors are ignored, because the instance is suspended and is going to
// be destroyed anyway.
func (s *Source) Release() {
	ctx, cancel := context.WithTimeout(context.Background(), EndTimeout)
	defer cancel()
	if sendCommand(ctx, s.pipeKeeper, Runs) == nil {
		s.awaitEnd(ctx)
	}
}

// Resume makes xl resume the guest, and returns when it runs.
func (s *Source) Resume() error {
	ctx, cancel := context.WithTimeout(context.Background(), EndTimeout)
	defer cancel()
	if s.yielded {
		if err := sendCommand(ctx, s.pipeKeeper, Resume); err != nil {
			return err
		}
	}
	return s.end(ctx)
}

// Cancel aborts the migration of a guest that has not been suspended.
func (s *Source) Cancel() error {
	ctx, cancel := context.WithTimeout(context.Background(), EndTimeout)
	defer cancel()
	return s.end(ctx)
}

// end closes the pipes to xl, and checks that the guest runs. xl resumes the guest when its pipes break, unless it has
// already given up the guest (see Yield).
func (s *Source) end(ctx context.Context) error {
	s.Close()
	if s.xl == nil {
		return nil
	}
	s.awaitEnd(ctx)
	if err := running(ctx, s.domain); err != nil {
		return fmt.Errorf("xl has not resumed the guest: %w; its last output: %s", err, s.xl.stderr.text())
	}
	return nil
}

func (s *Source) awaitEnd(ctx context.Context) {
	select {
	case <-s.xl.gone:
	case <-ctx.Done():
	}
}

// Close closes the stream and the connection to the helper process that keeps xl's pipes open. That process keeps
// running as long as xl needs it.
func (s *Source) Close() {
	if s.stream != nil {
		s.stream.Close()
	}
	if s.pipeKeeper != nil {
		s.pipeKeeper.Close()
	}
}
