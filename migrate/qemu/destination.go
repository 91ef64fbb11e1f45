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

// errGone means that QEMU has exited or closed the monitor connection.
var errGone = errors.New("the destination's QEMU is gone")

// Destination is a QEMU that was started with -S -incoming defer and waits for a guest.
type Destination struct {
	socket  string // path of the QEMU monitor socket reserved for migrations
	monitor *qmp.Client
	pipe    *net.UnixConn
	blocks  map[string]ramBlock // QEMU's RAM blocks by name; empty if unknown
}

var _ move.Destination = (*Destination)(nil)

// NewDestination returns the Destination for the QEMU with the given monitor socket. Prepare connects to it.
func NewDestination(socket string) *Destination { return &Destination{socket: socket} }

// Prepare makes QEMU wait for its migration stream on a socket pair, and starts the allocation of the guest's memory.
func (d *Destination) Prepare(ctx context.Context) (move.Sink, *memory.RAM, error) {
	var err error
	if d.monitor, err = qmp.Dial(ctx, d.socket); err != nil {
		return nil, nil, err
	}
	ram, err := memory.OpenRAM(d.monitor.PeerPID())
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
	if ram != nil {
		ram.Allocate(func() error { return populate(ctx, d.monitor) })
	}
	return sink{stream.NewWriter(d.pipe, streamBuffer), d.pipe}, ram, nil
}

// startIncoming starts the incoming migration. It disables QEMU's automatic network announcement after loading,
// because the guest is not running at that point.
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
	// When the move is cancelled, unblock any write to a QEMU that has stopped reading.
	context.AfterFunc(ctx, func() { _ = ours.SetWriteDeadline(time.Now()) }) // fails only if already closed
	err = d.monitor.SendFD(ctx, "bumpless", int(theirs.Fd()))
	theirs.Close()
	if err != nil {
		return err
	}
	if err := d.monitor.Execute(ctx, "migrate-incoming", map[string]string{"uri": "fd:bumpless"}, nil); err != nil {
		return err
	}
	// Discard what QEMU writes back on the migration socket. It must be read, but the monitor provides the same
	// information.
	go func() { _, _ = io.Copy(io.Discard, ours) }()
	return nil
}

// sink writes QEMU's stream to our end of the socket pair.
type sink struct {
	*stream.Writer
	pipe *net.UnixConn
}

// Untaken returns the number of written bytes that QEMU has not read yet.
func (s sink) Untaken() int64 { return untaken(s.pipe) }

// Gone returns a channel that is closed when the monitor connection ends.
func (d *Destination) Gone() <-chan struct{} {
	if d.monitor == nil {
		return nil
	}
	return d.monitor.Gone()
}

// Admit refuses the move if one of the source's RAM blocks is missing from this QEMU or has an incompatible size.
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

// Run starts the guest and waits for QEMU's RESUME event. The reply to `cont` can come 5 ms after that event.
func (d *Destination) Run(ctx context.Context) error {
	if err := d.monitor.Execute(ctx, "cont", nil, nil); err != nil {
		return err
	}
	return d.event(ctx, "the guest was being started",
		func(e qmp.Event) (bool, error) { return e.Name == "RESUME", nil })
}

// Announce sends frames that teach the network switches the guest's new location.
func (d *Destination) Announce(ctx context.Context) error { return announce(ctx, d.monitor) }

func announce(ctx context.Context, q *qmp.Client) error {
	return q.Execute(ctx, "announce-self", map[string]any{"initial": 50, "max": 550, "rounds": 5, "step": 50}, nil)
}

// Close closes the stream and the monitor connection.
func (d *Destination) Close() {
	if d.pipe != nil {
		d.pipe.Close()
	}
	if d.monitor != nil {
		d.monitor.Close()
	}
}

// RunLoaded starts a guest that the destination's QEMU has loaded, after the migrator has exited without
// starting it. To avoid running the guest twice, the caller must know that the source has committed the move, and that
// the cluster cannot start the guest elsewhere while this QEMU is alive. RunLoaded succeeds if the guest is already
// running. An error means that the guest is not running, according to QEMU.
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
	// Do not send `cont` while the guest is still loading. QEMU remembers a `cont` in the state inmigrate (qmp_cont)
	// and would start the guest as soon as it is loaded.
	if status != "paused" || loaded != "completed" {
		return fmt.Errorf("the guest is %q, its migration %q: want paused, and completed", status, loaded)
	}
	if err := q.Execute(ctx, "cont", nil, nil); err != nil {
		return err
	}
	if status, err = statusOf(ctx, q, "query-status"); err != nil || status != "running" {
		return errors.Join(err, fmt.Errorf("the guest is %q after it was continued", status))
	}
	_ = announce(ctx, q) // best effort; the switches also learn the location from the guest's own frames
	return nil
}

// statusOf runs a QMP query and returns the "status" field of the reply.
func statusOf(ctx context.Context, q *qmp.Client, query string) (string, error) {
	var answer struct {
		Status string `json:"status"`
	}
	err := q.Execute(ctx, query, nil, &answer)
	return answer.Status, err
}
