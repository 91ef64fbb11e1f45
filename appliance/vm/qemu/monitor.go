package qemu

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// monitorTimeout is the timeout for one query of QEMU's monitor, which does not answer while a migration completes.
const monitorTimeout = time.Second

// State queries the instance's monitor for its run state. It returns vm.Unclear if the monitor does not answer.
func (r *Runner) State(ctx context.Context, c vm.Instance) vm.State {
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	status, err := r.status(ctx, c)
	switch {
	case err != nil:
		return vm.Unclear
	case status == "running":
		if c.Incoming && r.MarkRan(c.Guest, c.Epoch) != nil {
			return vm.Unclear
		}
		return vm.Running
	case status == "guest-panicked":
		r.Serial(c.Guest, c.Epoch).keepPanic(ctx)
		return vm.Panicked
	case c.Incoming:
		return vm.Incoming
	}
	return vm.Paused
}

func (r *Runner) status(ctx context.Context, c vm.Instance) (string, error) {
	q, err := qmp.Dial(ctx, filepath.Join(c.Dir, vm.DaemonSocket))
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

// events maps the QMP events that matter to their meaning. A guest that has loaded a crash kernel saves a dump and
// then boots again by itself.
var events = map[string]vm.Event{
	"GUEST_PANICKED":    vm.EventPanic,
	"GUEST_CRASHLOADED": vm.EventReset,
	"RESET":             vm.EventReset,
	"WATCHDOG":          vm.EventWatchdog,
}

// Watch calls handle for each event of an instance, until ctx or the instance ends. It uses a separate QMP socket, so
// it does not block other commands. It also resumes the log of an instance that an earlier daemon started.
//
// Watch returns vm.ErrFlood if the guest causes too many events. It disconnects then, because QEMU would queue unread
// events without limit, but discards the events of a monitor without a client.
func (r *Runner) Watch(ctx context.Context, guest string, epoch uint64, handle func(vm.Event)) error {
	_ = r.copyOutput(r.Dir(guest, epoch)) // the events matter more than the log, and the next call tries again
	q, err := qmp.Dial(ctx, filepath.Join(r.Dir(guest, epoch), vm.EventSocket))
	if err != nil {
		return err
	}
	defer q.Close()
	defer context.AfterFunc(ctx, func() { q.Close() })()
	pace := clock.Pace{Every: 10 * time.Millisecond, Burst: 200}
	for e := range q.Events {
		// A move can make hundreds of passes in a second, which is not the guest's doing.
		if e.Name != "MIGRATION_PASS" && pace.Take() > 0 {
			return vm.ErrFlood
		}
		if event, matters := events[e.Name]; matters {
			handle(event)
		}
	}
	return ctx.Err()
}

// command executes a QMP command without arguments on an instance's monitor.
func (r *Runner) command(ctx context.Context, guest string, epoch uint64, name string) error {
	q, err := qmp.Dial(ctx, r.DaemonSocket(guest, epoch))
	if err != nil {
		return err
	}
	defer q.Close()
	return q.Execute(ctx, name, nil, nil)
}

// Pause halts an instance's vCPUs. The instance keeps its memory and its disk locks.
func (r *Runner) Pause(ctx context.Context, guest string, epoch uint64) error {
	if err := r.command(ctx, guest, epoch, "stop"); err != nil {
		return fmt.Errorf("pause guest %s: %w", guest, err)
	}
	return nil
}

// Continue resumes a paused instance. It first cancels any unfinished migration, and retries because QEMU rejects
// `cont` until the cancellation is complete.
func (r *Runner) Continue(ctx context.Context, guest string, epoch uint64) error {
	q, err := qmp.Dial(ctx, filepath.Join(r.Dir(guest, epoch), vm.DaemonSocket))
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
