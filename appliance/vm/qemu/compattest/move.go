package compattest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/migrate/qmp"
)

const (
	moveTimeout = time.Minute
	// downtimeMs is the downtime limit for QEMU's migration of the test guest. It is generous so that the migration
	// completes on a busy host.
	downtimeMs = 5000
)

// move migrates the test guest to the other QEMU and waits until its self-checks pass there.
func (t *trial) move(ctx context.Context) error {
	from, to := t.sides[t.at].runner, t.sides[1-t.at].runner
	ctx, cancel := context.WithTimeout(ctx, moveTimeout+checkTimeout)
	defer cancel()
	if err := to.Start(ctx, name, t.epoch+1, true); err != nil {
		return err
	}
	if err := migrate(ctx, from.MoveSocket(name, t.epoch), to.MoveSocket(name, t.epoch+1)); err != nil {
		output, _ := to.Kill(context.WithoutCancel(ctx), name, t.epoch+1) // the destination's log has the cause
		return fmt.Errorf("%w%s", err, output)
	}
	if _, err := from.Kill(ctx, name, t.epoch); err != nil {
		return err
	}
	t.at, t.epoch = 1-t.at, t.epoch+1
	if err := t.connect(); err != nil {
		return err
	}
	if err := proveHealthy(ctx, to.AgentSocket(name, t.epoch), checkTimeout); err != nil {
		return fmt.Errorf("after the move: %w%s", err, t.serialTail())
	}
	return nil
}

// migrate moves a guest with QEMU's built-in migration and resumes it. source and destination are the paths of the
// two QMP sockets.
func migrate(ctx context.Context, source, destination string) error {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	from, err := qmp.Dial(ctx, source)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := qmp.Dial(ctx, destination)
	if err != nil {
		return err
	}
	defer to.Close()
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("connect the two QEMUs: %w", err)
	}
	for i, q := range []*qmp.Client{to, from} {
		// Enable QEMU's return path, a channel from the destination back to the source, so that the source learns
		// whether the destination loaded the guest.
		back := map[string]any{"capability": "return-path", "state": true}
		err := q.Execute(ctx, "migrate-set-capabilities", map[string]any{"capabilities": []any{back}}, nil)
		if err == nil {
			err = q.SendFD(ctx, "migration", ends[i])
		}
		unix.Close(ends[i]) // QEMU has its own duplicate of the descriptor
		if err != nil {
			return err
		}
	}
	if err := from.Execute(ctx, "migrate-set-parameters",
		map[string]any{"max-bandwidth": int64(10e9), "downtime-limit": downtimeMs}, nil); err != nil {
		return err
	}
	uri := map[string]string{"uri": "fd:migration"}
	if err := to.Execute(ctx, "migrate-incoming", uri, nil); err != nil {
		return err
	}
	if err := from.Execute(ctx, "migrate", uri, nil); err != nil {
		return err
	}
	if err := completed(ctx, from); err != nil {
		return err
	}
	return run(ctx, to)
}

// completed waits until the source QEMU reports that the migration has completed.
func completed(ctx context.Context, q *qmp.Client) error {
	for {
		var m struct {
			Status string `json:"status"`
			Error  string `json:"error-desc"`
		}
		if err := q.Execute(ctx, "query-migrate", nil, &m); err != nil {
			return err
		}
		switch m.Status {
		case "completed":
			return nil
		case "failed", "cancelled":
			return fmt.Errorf("QEMU's migration ended with status %s: %s", m.Status, m.Error)
		}
		if sleep(ctx, pause); ctx.Err() != nil {
			return fmt.Errorf("QEMU's migration is still %q after %v", m.Status, moveTimeout)
		}
	}
}

// run resumes the migrated guest and waits until it is running.
func run(ctx context.Context, q *qmp.Client) error {
	if err := q.Execute(ctx, "cont", nil, nil); err != nil {
		return err
	}
	for {
		var s struct {
			Status string `json:"status"`
		}
		if err := q.Execute(ctx, "query-status", nil, &s); err != nil || s.Status == "running" {
			return err
		}
		if sleep(ctx, pause); ctx.Err() != nil {
			return errors.New("the guest was loaded but is not running; its state is " + s.Status)
		}
	}
}

// serialTail returns the end of the guest's serial output, formatted for appending to an error.
func (t *trial) serialTail() string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	q, err := qmp.Dial(ctx, t.sides[t.at].runner.DaemonSocket(name, t.epoch))
	if err != nil {
		return ""
	}
	defer q.Close()
	text := ""
	if err := q.Execute(ctx, "ringbuf-read", map[string]any{"device": "console", "size": 65536}, &text); err != nil ||
		strings.TrimSpace(text) == "" {
		return ""
	}
	text = strings.TrimSpace(text)
	return "; last serial output: " + text[max(0, len(text)-300):]
}
