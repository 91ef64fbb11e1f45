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

// Notify informs the source's xl whether the guest runs at the destination (Runs) or must be resumed here (Resume). The
// daemon calls it if the migrator has died after committing the move. Until then the guest stays suspended at
// the source.
func Notify(ctx context.Context, moveDir string, w Command) error {
	c, err := net.Dial("unix", filepath.Join(moveDir, socketName))
	if err != nil {
		return fmt.Errorf("notify xl of the move's outcome: %w", err)
	}
	defer c.Close()
	return sendCommand(ctx, c, w)
}

// IsOver reports whether an error from connecting to the helper process that keeps xl's pipes open means that this
// process is not running, so that no xl is waiting for the move's outcome.
func IsOver(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ECONNREFUSED)
}

// sendCommand sends a command to the helper process that keeps xl's pipes open, and waits for its reply.
func sendCommand(ctx context.Context, c net.Conn, w Command) error {
	err := c.SetReadDeadline(time.Time{})
	stop := context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Now()) }) // fails only if c is closed
	defer stop()
	if err == nil {
		_, err = io.WriteString(c, string(w)+"\n")
	}
	if err == nil {
		_, err = io.ReadFull(c, make([]byte, len("ok\n")))
	}
	if err != nil && ctx.Err() != nil {
		return timeout.Error(ctx, fmt.Sprintf("xl was handling the command %q", w))
	}
	if err != nil {
		return fmt.Errorf("send the command %q to xl: %w", w, err)
	}
	return nil
}
