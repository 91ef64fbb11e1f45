package xen

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"path/filepath"
	"time"

	"bumpless/migrate/timeout"

	"golang.org/x/sys/unix"
)

// Tell the process that holds the pipes of a move's xl who runs the guest: Runs, or Resume. It is
// for a daemon whose gateway is gone: the marker of the move's directory is there, and the guest
// stays suspended until then.
func Tell(ctx context.Context, moveDir string, w Word) error {
	c, err := net.Dial("unix", filepath.Join(moveDir, socketName))
	if err != nil {
		return fmt.Errorf("tell xl who runs the guest: %w", err)
	}
	defer c.Close()
	return say(ctx, c, w)
}

// IsOver tells whether an error of Tell means that no xl waits any more.
func IsOver(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED)
}

// say a word, and wait for its answer.
func say(ctx context.Context, c net.Conn, w Word) error {
	err := c.SetReadDeadline(time.Time{})
	stop := context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Now()) }) // closed is as good
	defer stop()
	if err == nil {
		_, err = io.WriteString(c, string(w)+"\n")
	}
	if err == nil {
		_, err = io.ReadFull(c, make([]byte, len("ok\n")))
	}
	if err != nil && ctx.Err() != nil {
		return timeout.Error(ctx, fmt.Sprintf("xl was told %q", w))
	}
	if err != nil {
		return fmt.Errorf("tell xl %q: %w", w, err)
	}
	return nil
}
