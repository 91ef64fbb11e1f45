package guest

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"bumpless/migrate/qmp"
)

// State of a copy's virtual machine, as QEMU tells it.
type State string

// States that matter here; QEMU has more (qapi/run-state.json).
const (
	Running  State = "running"
	Paused   State = "paused"
	Incoming State = "incoming" // waits for a move, or received one and has not run
	Unclear  State = "unclear"  // the process lives and its monitor does not answer
)

// monitorWait bounds one look: a monitor is silent while QEMU completes a
// migration.
const monitorWait = time.Second

// Look asks the copy's monitor for its state.
func (r *Runner) Look(ctx context.Context, c Copy) State {
	ctx, cancel := context.WithTimeout(ctx, monitorWait)
	defer cancel()
	status, err := r.status(ctx, c)
	switch {
	case err != nil:
		return Unclear
	case status == "running":
		if c.Incoming && r.MarkRan(c.Guest, c.Epoch) != nil {
			return Unclear
		}
		return Running
	case c.Incoming:
		return Incoming
	}
	return Paused
}

func (r *Runner) status(ctx context.Context, c Copy) (string, error) {
	q, err := qmp.Dial(ctx, filepath.Join(c.Dir, daemonSocket))
	if err != nil {
		return "", err
	}
	defer q.Close()
	var answer struct {
		Status string `json:"status"`
	}
	err = q.Execute(ctx, "query-status", nil, &answer)
	return answer.Status, err
}

// command gives a copy's monitor one that has no arguments.
func (r *Runner) command(ctx context.Context, guest string, epoch uint64, name string) error {
	q, err := qmp.Dial(ctx, r.DaemonSocket(guest, epoch))
	if err != nil {
		return err
	}
	defer q.Close()
	return q.Execute(ctx, name, nil, nil)
}

// Pause halts a copy's vCPUs. It keeps its memory and the locks of its disks.
func (r *Runner) Pause(ctx context.Context, guest string, epoch uint64) error {
	if err := r.command(ctx, guest, epoch, "stop"); err != nil {
		return fmt.Errorf("pause guest %s: %w", guest, err)
	}
	return nil
}

// Continue lets a paused copy run on. A migration that was left unfinished is
// cancelled first; QEMU refuses `cont` until that is done.
func (r *Runner) Continue(ctx context.Context, guest string, epoch uint64) error {
	q, err := qmp.Dial(ctx, filepath.Join(r.Dir(guest, epoch), daemonSocket))
	if err != nil {
		return fmt.Errorf("continue guest %s: %w", guest, err)
	}
	defer q.Close()
	for {
		if err = q.Execute(ctx, "migrate_cancel", nil, nil); err == nil {
			if err = q.Execute(ctx, "cont", nil, nil); err == nil {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("continue guest %s: %w", guest, err)
		case <-time.After(2 * time.Millisecond):
		}
	}
}
