package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"bumpless/migrate/memory"
	"bumpless/migrate/move"
	"bumpless/migrate/qmp"
	"bumpless/migrate/stream"
	"bumpless/migrate/timeout"
)

// errGone: the process has ended, or has closed the monitor.
var errGone = errors.New("the destination's QEMU is gone")

// Destination is a QEMU that waits for a guest, with -S -incoming defer.
type Destination struct {
	socket  string // of the monitor set aside for gateways
	monitor *qmp.Client
	pipe    *net.UnixConn
	blocks  map[string]ramBlock // empty: not known
}

var _ move.Destination = (*Destination)(nil)

// NewDestination is the QEMU behind the monitor's socket; Prepare connects to it.
func NewDestination(socket string) *Destination { return &Destination{socket: socket} }

// Prepare takes the guest's memory, and makes QEMU wait for its stream on a socket pair.
func (d *Destination) Prepare(ctx context.Context) (move.Sink, *memory.RAM, error) {
	var err error
	if d.monitor, err = qmp.Dial(ctx, d.socket); err != nil {
		return nil, nil, err
	}
	ram, err := d.takeRAM(ctx)
	if err == nil {
		d.blocks, err = queryBlocks(ctx, d.monitor)
	}
	if err == nil {
		err = d.startIncoming(ctx)
	}
	if err != nil {
		ram.Close()
		return nil, nil, err
	}
	return sink{stream.NewWriter(d.pipe, streamBuffer), d.pipe}, ram, nil
}

func (d *Destination) takeRAM(ctx context.Context) (*memory.RAM, error) {
	ram, err := memory.OpenRAM(d.monitor.PeerPID())
	if ram == nil || err != nil {
		return ram, err
	}
	if err := populate(ctx, d.monitor); err != nil {
		return ram, err
	}
	ram.MapIfCheap(memory.DearUse)
	return ram, nil
}

// startIncoming: QEMU does not announce the guest when it has loaded it, since the guest
// does not run yet.
func (d *Destination) startIncoming(ctx context.Context) error {
	if err := configureMigration(ctx, d.monitor, map[string]bool{"return-path": true, "events": true}); err != nil {
		return err
	}
	if err := d.monitor.Execute(ctx, "migrate-set-parameters", map[string]any{"announce-rounds": 0}, nil); err != nil {
		return err
	}
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	d.pipe = ours
	// A QEMU that does not read must not keep an abandoned move waiting.
	context.AfterFunc(ctx, func() { _ = ours.SetWriteDeadline(time.Now()) }) // closed is as good
	err = d.monitor.SendFD(ctx, "bumpless", int(theirs.Fd()))
	theirs.Close()
	if err != nil {
		return err
	}
	if err := d.monitor.Execute(ctx, "migrate-incoming", map[string]string{"uri": "fd:bumpless"}, nil); err != nil {
		return err
	}
	// Its messages on the return path say nothing that the monitor does not
	// say; but they must be read.
	go func() { _, _ = io.Copy(io.Discard, ours) }()
	return nil
}

// sink writes QEMU's stream to our end of the socket pair.
type sink struct {
	*stream.Writer
	pipe *net.UnixConn
}

// Untaken bytes that QEMU has not read.
func (s sink) Untaken() int64 { return untaken(s.pipe) }

// Gone is closed with the connection to the monitor.
func (d *Destination) Gone() <-chan struct{} {
	if d.monitor == nil {
		return nil
	}
	return d.monitor.Gone()
}

// Admit refuses a guest whose blocks of memory this QEMU has not, or not in their size.
func (d *Destination) Admit(blocks []stream.Block) error { return fits(d.blocks, blocks) }

// Loaded waits for QEMU's event that the incoming migration has completed.
func (d *Destination) Loaded(ctx context.Context) error {
	return d.event(ctx, "QEMU was loading the guest", func(e qmp.Event) (bool, error) {
		if e.Name != "MIGRATION" {
			return false, nil
		}
		if bytes.Contains(e.Data, []byte(`"failed"`)) {
			return false, errors.New("QEMU could not load the guest: see its log")
		}
		return bytes.Contains(e.Data, []byte(`"completed"`)), nil
	})
}

func (d *Destination) event(ctx context.Context, step string, match func(qmp.Event) (bool, error)) error {
	for {
		select {
		case e, open := <-d.monitor.Events:
			if !open {
				return errGone
			}
			if done, err := match(e); done || err != nil {
				return err
			}
		case <-ctx.Done():
			return timeout.Error(ctx, step)
		}
	}
}

// Run the guest, and wait for the event RESUME: the reply to `cont` can lag it by 5 ms.
func (d *Destination) Run(ctx context.Context) error {
	if err := d.monitor.Execute(ctx, "cont", nil, nil); err != nil {
		return err
	}
	return d.event(ctx, "the guest was to run", func(e qmp.Event) (bool, error) { return e.Name == "RESUME", nil })
}

// Announce lets the switches know where the guest is now.
func (d *Destination) Announce(ctx context.Context) error { return announce(ctx, d.monitor) }

func announce(ctx context.Context, q *qmp.Client) error {
	return q.Execute(ctx, "announce-self", map[string]any{"initial": 50, "max": 550, "rounds": 5, "step": 50}, nil)
}

// Close the stream and the connection to the monitor.
func (d *Destination) Close() {
	if d.pipe != nil {
		d.pipe.Close()
	}
	if d.monitor != nil {
		d.monitor.Close()
	}
}

// RunLoaded lets a guest run that was loaded and waits for COMMIT, in place of a
// destination's gateway whose process is gone. The caller knows that the source
// has committed, and that nothing which was decided without this copy can happen
// before it is dead. A guest that runs already is none the worse for it. An error
// means that the guest does not run, as far as QEMU said.
func RunLoaded(ctx context.Context, socket string) error {
	q, err := qmp.Dial(ctx, socket)
	if err != nil {
		return err
	}
	defer q.Close()
	status, err := statusOf(ctx, q, "query-status")
	if err != nil || status == "running" {
		return err
	}
	loaded, err := statusOf(ctx, q, "query-migrate")
	if err != nil {
		return err
	}
	// A guest that is still being loaded would run as soon as it is: QEMU
	// remembers a `cont` that comes in the state inmigrate (qmp_cont).
	if status != "paused" || loaded != "completed" {
		return fmt.Errorf("the guest is %q, its migration %q: want paused, and completed", status, loaded)
	}
	if err := q.Execute(ctx, "cont", nil, nil); err != nil {
		return err
	}
	if status, err = statusOf(ctx, q, "query-status"); err != nil || status != "running" {
		return errors.Join(err, fmt.Errorf("the guest is %q after it was continued", status))
	}
	_ = announce(ctx, q) // it runs; its own first frames say the same
	return nil
}

// statusOf is what a query answers under "status".
func statusOf(ctx context.Context, q *qmp.Client, query string) (string, error) {
	var answer struct {
		Status string `json:"status"`
	}
	err := q.Execute(ctx, query, nil, &answer)
	return answer.Status, err
}
