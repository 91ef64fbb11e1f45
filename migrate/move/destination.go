package move

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/receive"
	"bumpless/migrate/timeout"

	"golang.org/x/sys/unix"
)

// destination is the state of one move at the destination host.
type destination struct {
	cfg    migratorapi.DestinationConfig
	guest  Destination
	daemon Daemon
	life   lifetime

	seed       *memory.File // nil if there is none
	sink       Sink
	memory     receive.Receiver
	allocation *memory.Allocation
	source     connections
	started    chan struct{} // closed when the guest's blocks of memory are known
	over       chan struct{} // closed when the move ends
}

// connections holds the source's connections at the destination.
type connections struct {
	meter link.Meter
	slots []slot // indexed by connection number
	kept  int    // number of received pages that each connection caches as the base for deltas

	sending sync.Mutex // keeps frames to the source from interleaving

	arriving sync.Mutex    // guards barriers
	barriers int           // number of connections whose BARRIER frame (end of pages) has arrived
	all      chan struct{} // closed when every connection has delivered its BARRIER frame

	control chan link.Frame // the source's TAIL, DIGEST, COMMIT and ABORT frames, which use connection 0
	failed  chan error      // errors from the connections and the hypervisor
}

func newDestination(cfg migratorapi.DestinationConfig, guest Destination, daemon Daemon) *destination {
	return &destination{
		cfg:     cfg,
		guest:   guest,
		daemon:  daemon,
		life:    lifetime{limit: time.Duration(cfg.TimeoutS) * time.Second, began: time.Now()},
		started: make(chan struct{}),
		over:    make(chan struct{}),
		source: connections{
			all:     make(chan struct{}),
			control: make(chan link.Frame, 4),
			failed:  make(chan error, migratorapi.MaxConnections+6),
		},
	}
}

// RunDestination receives a guest from another host. It starts the guest only after the source's COMMIT message, with
// which the source promises not to resume the guest. If the outcome is not Moved, the caller must kill the hypervisor's
// process.
func RunDestination(
	ctx context.Context, cfg migratorapi.DestinationConfig, guest Destination, daemon Daemon,
) (migratorapi.Result, error) {
	cfg.Defaults()
	d := newDestination(cfg, guest, daemon)
	if daemon.Seed != nil {
		d.seed = memory.NewFile(daemon.Seed, -1)
		go d.sow()
	}
	var cancel context.CancelFunc
	ctx, d.life.timer, cancel = timeout.Timer(ctx, d.life.limit, "the destination's time of %d s", cfg.TimeoutS)
	defer cancel()
	defer d.close()
	result := migratorapi.Result{Outcome: migratorapi.Failed}
	err := d.run(ctx)
	cancel() // unblock a receiver that waits for QEMU while it holds a lock needed below
	if err == nil {
		result.Outcome = migratorapi.Moved
	} else {
		err = d.rootCause(err)
		result.Reason = err.Error()
		d.source.abort(err)
	}
	total, traffic := d.life.since(d.source.traffic())
	result.TotalS, result.LinkBytes = total.Seconds(), traffic
	result.WrittenBytes = d.memory.Written()
	return result, nil
}

// run performs the destination's side of the move, from preparing the hypervisor to reporting to the source that the
// guest runs.
func (d *destination) run(ctx context.Context) error {
	if err := d.prepare(ctx); err != nil {
		return err
	}
	if err := d.accept(ctx); err != nil {
		return err
	}
	d.phase(migratorapi.Streaming)
	go d.watchSilence()
	for i, s := range d.source.slots {
		go d.receive(s.reader, i)
	}
	sum, err := d.load(ctx)
	if err != nil {
		return err
	}
	d.phase(migratorapi.AtReady)
	d.pause(ctx, migratorapi.AtReady)
	if err := d.source.send(link.Frame{Type: link.Ready, Body: sum}, link.WriteTimeout); err != nil {
		return err
	}
	if err := d.awaitCommit(ctx); err != nil {
		return err
	}
	d.phase(migratorapi.Committed)
	d.pause(ctx, migratorapi.Committed)
	return d.commit()
}

func (d *destination) prepare(ctx context.Context) (err error) {
	if d.sink, d.memory.RAM, err = d.guest.Prepare(ctx); err != nil {
		return err
	}
	d.memory.Out, d.allocation = d.sink, d.memory.RAM.Allocation()
	go d.watchAllocation()
	go d.watchGuest()
	return nil
}

var errGone = errors.New("the destination's QEMU is gone")

// watchGuest fails the move if the hypervisor exits. Writes to the guest's memory file would succeed even without the
// hypervisor, so they do not reveal its exit.
func (d *destination) watchGuest() {
	select {
	case <-d.guest.Gone():
		d.source.failed <- errGone
	case <-d.over:
	}
}

// load waits until the hypervisor has loaded the guest, and returns the digest of the guest's memory.
func (d *destination) load(ctx context.Context) (sum []byte, err error) {
	tail, err := d.source.expect(ctx, link.Tail)
	if err != nil {
		return nil, err
	}
	taken := d.takeDisks(ctx)
	d.phase(migratorapi.Draining)
	d.pause(ctx, migratorapi.Draining)
	if err := d.source.awaitAll(ctx); err != nil {
		return nil, err
	}
	want, err := d.source.expect(ctx, link.Digest)
	if err != nil {
		return nil, err
	}
	have := d.memory.Sum().Bytes()
	if !bytes.Equal(want.Body, have) {
		return nil, fmt.Errorf("the digests differ: source %x, here %x", want.Body, have)
	}
	d.phase(migratorapi.Loading)
	d.pause(ctx, migratorapi.Loading)
	if err := <-taken; err != nil {
		return nil, err
	}
	if err := d.memory.End(tail.Body); err != nil {
		return nil, fmt.Errorf("hand the device state to QEMU: %w", err)
	}
	return have, d.awaitLoaded(ctx)
}

func (d *destination) awaitLoaded(ctx context.Context) error {
	loaded := make(chan error, 1)
	go func() { loaded <- d.guest.Loaded(ctx) }()
	select {
	case err := <-loaded:
		return err
	case f := <-d.source.control:
		return fromSource(f, link.Abort) // nothing else may come before READY
	case err := <-d.source.failed:
		return err
	}
}

// awaitCommit waits for the source's COMMIT message. It fails as soon as the local hypervisor exits, so that the source
// learns of the failure and resumes the guest without waiting for its deadline.
func (d *destination) awaitCommit(ctx context.Context) error {
	_, err := d.source.expect(ctx, link.Commit)
	return err
}

// commit starts the guest after the source's COMMIT message. The source will never resume the guest, so commit must not
// be cancelled and ignores the move's context. From now on, only this host's daemon may stop the guest.
func (d *destination) commit() error {
	ctx, cancel := context.WithTimeout(context.Background(), runningTimeout)
	defer cancel()
	if err := d.guest.Run(ctx); err != nil {
		return err
	}
	d.phase(migratorapi.Running)
	d.pause(ctx, migratorapi.Running)
	// Ignore the error: the guest keeps running here even if the source cannot be notified.
	_ = d.source.send(link.Frame{Type: link.Running}, runningTimeout)
	if err := d.guest.Announce(ctx); err != nil {
		d.daemon.Report(migratorapi.Event{Phase: migratorapi.Running, AtMs: d.atMs(),
			Result: &migratorapi.Result{Outcome: migratorapi.Moved, Reason: "announce the guest: " + err.Error()}})
	}
	return nil
}

// goneTimeout is how long the destination waits, after a write to QEMU has failed, to see whether QEMU has exited.
const goneTimeout = 100 * time.Millisecond

// rootCause returns errGone instead of err if err is a failed write to a hypervisor that has exited. The write can fail
// before the exit is detected, so rootCause waits briefly for the exit.
func (d *destination) rootCause(err error) error {
	if link.IsBroken(err) || !errors.Is(err, unix.EPIPE) && !errors.Is(err, unix.ECONNRESET) {
		return err
	}
	select {
	case <-d.guest.Gone():
		return errGone
	case <-time.After(goneTimeout):
		return err
	}
}

// atMs returns the time since the move began.
func (d *destination) atMs() float64 {
	elapsed, _ := d.life.since(0)
	return migratorapi.Ms(elapsed)
}

func (d *destination) phase(p migratorapi.Phase) {
	d.daemon.Report(migratorapi.Event{Phase: p, AtMs: d.atMs()})
}

// pause lets a test hold the move in phase p. It blocks only if p is the phase named in the PauseAt setting.
func (d *destination) pause(ctx context.Context, p migratorapi.Phase) {
	d.daemon.pause(ctx, p, d.cfg.PauseAt)
}

func (d *destination) close() {
	close(d.over)
	for _, s := range d.source.slots {
		if s.taken() {
			s.conn.Cut()
		}
	}
	d.guest.Close()
	d.memory.Close()
}
